# tests.mk - the part of the Makefile that builds and runs the tests. README.md says what each target is for.

.PHONY: tests tests-with-threads packages check test test-threads test-unit test-sim test-cluster test-chaos \
        test-failovers test-clients test-chart test-package test-dist kubernetes-yaml screenshot release-program chaos \
        soak sim sim-mutants lint test-release test-all quick-programs cluster-programs \
        sim-programs test-alerts test-promises run-unit run-unit_sim run-scenarios test-new-user \
        test-workers test-laravel test-file-systems test-model cluster-setup run-cluster run-promises run-dist \
        release-status freeze real-redis

export TSAN_OPTIONS := suppressions="$(CURDIR)/test/tsan-suppressions"

# ccache is used if it is installed, unless CCACHE= is given. All clones share its results.
ifeq ($(origin CCACHE),undefined)
CCACHE := $(shell command -v ccache)
endif
export CCACHE_NOHASHDIR := 1

SIM_O    := $(call objects,$(filter-out test/sim/main.c,$(call c_files,test/sim)))
# The wrappers are in test/sim/checks/check_reads.c.
SIM_L    := -Wl,--wrap=letter_list_add,--wrap=reads_abandon $(SIM_LIBS)

# The unit tests of raft/, storage/ and the simulator run in the program unit_sim, on the simulator's disk, clock and
# network. All others use the real ones, in the program unit.
tests_of  = $(wildcard $(patsubst %,test/unit/%/*_test.c,$(1)))
UNIT_SIM_TESTS := $(call tests_of,raft storage sim)
UNIT_TESTS     := $(filter-out $(UNIT_SIM_TESTS),$(call tests_of,*))
# The thread sanitizer can find no race in a test with one thread. The code in these folders starts no thread, so its
# tests are left out there, unless they start one themselves.
ifneq ($(findstring thread,$(SANITIZE)),)
ONE_THREAD     := $(call tests_of,data lua resp store)
UNIT_TESTS     := $(filter-out $(shell grep -LE 'thread_start|pthread_create|(desk|post|beside_redis)\.h' \
                    $(ONE_THREAD)),$(UNIT_TESTS))
endif
SCENARIOS      := $(wildcard test/scenarios/*.c)
# chaos uses parts of test/cluster and test/sim. They are compiled again for it, because it has its own check_fail().
CHAOS_O  := $(patsubst %.c,$(B)/chaos_parts/%.o,$(wildcard test/chaos/*.c) \
              $(addprefix test/cluster/lib/,cluster.c process.c) \
              $(addprefix test/sim/checks/,history.c store_model.c linearizable.c))
CLUSTER_TESTS  := $(wildcard $(addprefix test/cluster/,*.c lib/*.c))
# The tests in others/ run other people's programs, earlier releases and installed files. One run without sanitizers
# does that well enough. The two exceptions let our own code read foreign bytes.
OTHERS_TESTS   := $(wildcard test/cluster/others/*.c)
CLUSTER_TESTS  += $(if $(SANITIZE),$(filter %/moving_test.c %/release_data_test.c,$(OTHERS_TESTS)),$(OTHERS_TESTS))
# The commits that were released, oldest first. Tests run their real programs.
RELEASES       := cadd401 98b29ba7
LAST_RELEASE_TESTS := @(release|examples|small_cluster|configs)/v1_4_*
release_program = .build/releases/$(1)/mailraftd
# With a sanitizer, test/check.h has Criterion's macros with our own runner.
CHECK_O  := $(call objects,test/marks.c $(if $(SANITIZE),test/check.c,test/criterion_hooks.c))
CHECK_L  := $(if $(SANITIZE),,-lcriterion $(foreach step,setup teardown,-Wl$(comma)--wrap=criterion_internal_test_$(step)))

QUICK_PACKAGES := $(RUN_PACKAGES) libcriterion-dev libhiredis-dev redis-tools python3-redis iproute2 openssl curl
TEST_PACKAGES := $(QUICK_PACKAGES) nodejs npm g++ pkgconf python3-django-redis python3-dogpile.cache php-cli php-redis \
                 iptables git ruby-sidekiq python3-celery python3-rq python3-channels-redis python3-tooz php-predis \
                 python3-yaml golang-go golang-github-gomodule-redigo-dev python3-seccomp
RELEASE_PACKAGES := $(RUN_PACKAGES) libjudy-dev libhttp-parser-dev libsystemd-dev liblzf-dev
FUZZ_PACKAGES := $(RUN_PACKAGES) clang-22 libclang-rt-22-dev openssl
LINT_PACKAGES := clang-format-22 clang-tidy-22 cppcheck shellcheck pyflakes3 eslint node-typescript
BENCH_PACKAGES := $(RUN_PACKAGES) libhiredis-dev redis-tools etcd-server nghttp2-client openssl python3-redis nodejs npm

# make sim SEEDS=n FIRST_SEED=m runs the seeds m to m+n-1. make sim SEED=s runs one seed and prints its trace. WITHOUT
# leaves out the faults that it lists (test/sim/faults/plan.h). UNTIL ends all faults at that simulated microsecond.
SEEDS      ?= 1000
FIRST_SEED ?= 0
TEST_SEEDS ?= 170
QUICK_SEEDS := 10
# make check runs the quick unit tests, and also the marked ones of suite x if x.c or x_test.c has changed.
CHECK_SEEDS  ?= 30
CHANGED       = $(shell test/changed || echo unknown)
CHECK_NAMES   = $(sort $(patsubst %_test,%,$(basename $(notdir $(filter %.c,$(CHANGED))))))
# Criterion aborts on a long filter, so after a wide change all marked tests run.
CHECK_SUITES  = $(if $(word 41,$(CHECK_NAMES)),*,$(subst $() ,|,$(CHECK_NAMES)))
check_with    = MARKS='$(1)' test/run "$(2), $(1)" $(B)/$(2).log $(B)/$(2) -j$$((2 * $$(nproc))) $(3)
# How many tests with processes run at a time. They wait more than they compute.
CLUSTER_JOBS ?= 4
# make chaos SECONDS=n SEED=s
CHAOS_SECONDS      := $(or $(SECONDS),180)
TEST_CHAOS_SECONDS ?= 15
# make soak MINUTES=n SEED=s
MINUTES ?= 30

cluster-programs: programs $(addprefix $(B)/,cluster counterd wrong/mailraftd preload.so)
sim-programs: $(B)/sim $(B)/scenarios
quick-programs: cluster-programs sim-programs $(addprefix $(B)/,unit unit_sim raft-alone)

# The thread sanitizer can find races only in these programs, because the simulator has a single thread.
tests-with-threads: cluster-programs $(B)/unit $(B)/chaos

tests: tests-with-threads $(addprefix $(B)/,unit_sim scenarios sim raft-alone $(if $(SANITIZE),,bench library-bench)) \
       $(if $(SANITIZE),,library)

# All packages that .ci/run needs. make test-all leaves Chromium out, because Ubuntu has no such package.
CI_PACKAGES = $(sort $(TEST_PACKAGES) $(FUZZ_PACKAGES) $(DEB_PACKAGES) $(LINT_PACKAGES) $(RELEASE_PACKAGES) ccache \
                patch chromium python3)

packages:
	@bin/install-packages $(CI_PACKAGES)
	@test/cluster/unpack-tools .build/tools

# STALL=1 freezes the nodes again and again. FILTER selects some tests.
test:
	@bin/install-packages $(QUICK_PACKAGES)
	@$(MAKE_ALL) $(JOBS) HASTY=1 quick-programs
	@$(CLUSTER_PROGRAMS) FIRST_SEED=$(FIRST_SEED) /usr/bin/python3 -B test/jobs/quick.py $(B) $(QUICK_SEEDS)

test-alerts:
	@test/cluster/unpack-tools .build/tools
	@echo '== alert rules'
	@.build/tools/promtool test rules test/cluster/alerts_test.yml

# The records hold the versions of the packages, so those are installed first.
test-release: packages
	@/usr/bin/python3 -B test/jobs/release.py $(if $(AGAIN),again,run) $(PART)

release-status:
	@/usr/bin/python3 -B test/jobs/release.py status $(PART)

test-all:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) test
	@$(MAKE_ALL) $(JOBS) tests
	@$(MAKE_ALL) test-alerts
	@$(MAKE_ALL) MARKS='slow timed needs' FIRST_SEED=$$(($(FIRST_SEED) + $(QUICK_SEEDS))) test-unit test-sim
	@$(MAKE_ALL) MARKS='slow timed needs' test-cluster
	@$(MAKE_ALL) test-chaos
	@$(if $(SANITIZE),,$(MAKE_ALL) test-chart QUICK=1)
	@$(if $(SANITIZE),echo 'Not built with sanitizers: the upgrades from earlier releases, the chart, and most libraries')
	@test/skips $(patsubst %,$(B)/%.log,unit unit_sim scenarios sim cluster chaos $(if $(SANITIZE),,chart))

# Without a git history, the linters get all files. The unit tests wait a lot, so two run per core.
check:
	@bin/install-packages $(QUICK_PACKAGES)
	@$(MAKE_ALL) $(JOBS) HASTY=1 programs real-redis $(addprefix $(B)/,unit unit_sim sim)
	@$(if $(CHANGED),$(MAKE_ALL) lint FILES='$(filter-out unknown,$(CHANGED))',echo 'No file has changed, so none is linted')
	@$(foreach program,unit unit_sim,$(call check_with,quick,$(program)) && \
	    $(call check_with,slow timed needs,$(program),--filter '@($(or $(CHECK_SUITES),none))/*') &&) true
	@test/run "simulated runs" $(B)/sim.log $(B)/sim --seeds $(CHECK_SEEDS) --first-seed $(FIRST_SEED)
	@echo 'Left out: scenarios, tests with processes, and the marked tests of other modules'
	@test/skips $(patsubst %,$(B)/%.log,unit unit_sim sim)

# Without micromamba, this only says that the comparisons with Redis will be skipped.
real-redis:
	@test/cluster/clients/install .build/clients redis-7.4

test-threads: $(B)/unit real-redis
	@test/run "unit tests" $(B)/unit.log $(B)/unit

test-unit: test-threads $(B)/unit_sim
	@test/run "unit tests on the simulator" $(B)/unit_sim.log $(B)/unit_sim

test-sim: $(B)/scenarios $(B)/sim
	@test/run "scenarios" $(B)/scenarios.log $(B)/scenarios
	@test/run "simulated runs" $(B)/sim.log $(B)/sim --seeds $(TEST_SEEDS) --first-seed $(FIRST_SEED)

run-unit: real-redis
run-unit run-unit_sim run-scenarios: run-%: $(B)/%
	@test/run "$*" $(B)/$*.log $< $(CHOSEN)

ISOLATED_PYTHON := unshare --map-root-user --net --pid --mount-proc --kill-child /usr/bin/python3 -B

CLUSTER_PROGRAMS = MAILRAFTD=$(B)/mailraftd MAILRAFT_RELAY=$(B)/mailraft-relay COUNTERD=$(B)/counterd \
                   MAILRAFTD_WRONG=$(B)/wrong/mailraftd PRELOAD=$(B)/preload.so \
                   $(foreach commit,$(RELEASES),MAILRAFTD_$(commit)=$(call release_program,$(commit))) \
                   MAILRAFT_TOOL=$(B)/mailraft MAILRAFT_MOVE=$(B)/mailraft-move \
                   MAILRAFT_PREFIX=$(B)/prefix CLIENTS=.build/clients
CHOSEN = $(if $(FILTER),--filter '$(FILTER)')

cluster-setup: cluster-programs $(if $(SANITIZE),,library)
	@test/cluster/clients/install .build/clients
	@test/cluster/unpack-tools .build/tools
	@$(if $(SANITIZE),,rm -rf $(B)/prefix && $(MAKE_ALL) -s install-library DESTDIR= PREFIX="$(CURDIR)/$(B)/prefix" \
	    LIBDIR="$(CURDIR)/$(B)/prefix/lib")

test-cluster: cluster-setup
	@+if LIST=1 $(B)/cluster $(CHOSEN) 2>/dev/null | grep -q ' needs .*release'; then $(MAKE_ALL) release-program; fi
	@$(MAKE_ALL) run-cluster

# Several of these can run at a time, after one cluster-setup.
run-cluster: cluster-programs
	@$(CLUSTER_PROGRAMS) test/run "tests with processes" $(B)/cluster.log $(B)/cluster -j$(CLUSTER_JOBS) $(CHOSEN)

# The data of every release, and the upgrade from the last one. Only the first release's own program can read its data.
PROMISED := release_data/*|frozen/*|moving/the_data_of_$(firstword $(RELEASES))_*|examples/the_*

test-promises: cluster-setup
	@$(MAKE_ALL) release-program run-promises

run-promises:
	@$(MAKE_ALL) run-cluster FILTER='@($(PROMISED))'
	@$(MAKE_ALL) run-cluster FILTER='$(LAST_RELEASE_TESTS)'

freeze:
	@$(MAKE_ALL) RELEASES=$(RELEASE) release-program
	@MAILRAFTD=$(call release_program,$(RELEASE)) MAILRAFT_TOOL=.build/releases/$(RELEASE)/mailraft MAILRAFT_MOVE= \
	    MAILRAFT_PREFIX= CLIENTS= PYTHONPATH=test/cluster \
	    $(ISOLATED_PYTHON) test/cluster/releases/freeze.py all_of_a_release

test-failovers:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) programs $(B)/cluster
	@MAILRAFTD=$(B)/mailraftd MAILRAFT_RELAY=$(B)/mailraft-relay KILLS=$(or $(KILLS),1000) \
	    test/run "failovers" $(B)/failovers.log $(B)/cluster --filter 'failovers/of_every_kind*'

test-clients:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) programs $(B)/resolver.so
	@test/cluster/clients/install .build/clients
	@MAILRAFTD=$(B)/mailraftd MAILRAFT_RELAY=$(B)/mailraft-relay RESOLVER=$(B)/resolver.so CLIENTS=.build/clients \
	    test/run "client libraries" $(B)/clients.log test/cluster/clients/matrix $(if $(FILTER),'$(FILTER)')

WORKER_TESTS := restarts lone example_user outages stops faults flush

test-workers:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) programs
	@test/cluster/clients/install .build/clients
	@$(if $(RELEASE),$(MAKE_ALL) RELEASES=$(RELEASE) release-program)
	@for test in $(or $(FILTER),$(WORKER_TESTS)); do \
	    MAILRAFTD=$(if $(RELEASE),$(call release_program,$(RELEASE)),$(B)/mailraftd) MAILRAFT_TOOL=$(B)/mailraft \
	    MAILRAFT_MOVE=$(B)/mailraft-move CLIENTS=.build/clients ROUNDS=$(or $(ROUNDS),20) \
	    test/run "workers: $$test" $(B)/workers.log $(ISOLATED_PYTHON) test/cluster/workers.py $$test || exit; done

test-laravel:
	@bin/install-packages $(TEST_PACKAGES) php-illuminate-queue php-illuminate-redis
	@$(MAKE_ALL) $(JOBS) programs
	@MAILRAFTD=$(B)/mailraftd MAILRAFT_TOOL=$(B)/mailraft MAILRAFT_MOVE=$(B)/mailraft-move CLIENTS=.build/clients \
	    test/run "Laravel" $(B)/laravel.log $(ISOLATED_PYTHON) test/cluster/level_10.py \
	    a_malformed_job_blocks_a_laravel_queue_only_if_script_errors_is_undo

FILE_SYSTEMS ?= ext4 xfs

test-file-systems:
	@bin/install-packages $(QUICK_PACKAGES) e2fsprogs xfsprogs
	@$(MAKE_ALL) $(JOBS) programs $(B)/preload.so
	@$(MAKE_ALL) release-program
	@for each in $(FILE_SYSTEMS); do \
	    for test in power_cuts_lose_no_acknowledged_write a_full_disk_rejects_writes_and_fails_no_frame; do \
	        $(CLUSTER_PROGRAMS) FILE_SYSTEM=$$each test/run "$$each: $$test" $(B)/file-systems.log \
	        $(filter-out --map-root-user,$(ISOLATED_PYTHON)) test/cluster/file_systems.py $$test || exit; done; done

test-chart:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) programs
	@test/cluster/clients/install .build/clients
	@test/cluster/unpack-tools .build/tools
	@test/run "the image and the Helm chart" $(B)/chart.log test/chart/run $(B) .build/clients/kubernetes/bin \
	    .build/clients/compose/bin .build/tools $(if $(QUICK),--quick) $(if $(FILTER),--only '$(FILTER)')

# The comment at the top of the file stays.
kubernetes-yaml:
	@test/cluster/clients/install .build/clients
	{ sed '/^---/,$$d' conf/kubernetes.yaml && .build/clients/kubernetes/bin/helm template mailraft conf/chart; } \
	    >.build/kubernetes.yaml
	mv .build/kubernetes.yaml conf/

screenshot:
	@bin/install-packages $(RUN_PACKAGES) chromium fonts-inter python3-redis python3-pil
	@$(MAKE_ALL) $(JOBS) programs
	MAILRAFTD=$(B)/mailraftd /usr/bin/python3 -B test/cluster/status_page.py $(B)/screenshots
	cp $(B)/screenshots/small.png conf/manual/status-page.png

# Tests need no fast programs, and these flags save most of the compiler's time.
release-program:
	@bin/install-packages $(RELEASE_PACKAGES)
	@for commit in $(RELEASES); do \
	    CCACHE='$(CCACHE)' test/cluster/releases/build $$commit .build/releases/$$commit CFLAGS=-O1 LTO= || exit; done

# TEST_CHAOS_SECONDS limits the time with faults. Start and final checks take some more seconds.
# TEST_CHAOS_TLS=1 draws only seeds with TLS, and 0 only those without.
test-chaos: $(B)/chaos $(PROGRAMS) $(B)/preload.so
	@MAILRAFTD=$(B)/mailraftd MAILRAFT_RELAY=$(B)/mailraft-relay PRELOAD=$(B)/preload.so \
	    test/run "chaos" $(B)/chaos.log $(B)/chaos --seconds $(TEST_CHAOS_SECONDS) --keep $(B)/chaos-kept \
	    $(addprefix --tls ,$(TEST_CHAOS_TLS))

chaos:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) $(B)/chaos $(PROGRAMS) $(B)/preload.so
	@MAILRAFTD=$(B)/mailraftd MAILRAFT_RELAY=$(B)/mailraft-relay PRELOAD=$(B)/preload.so \
	    FORBID_SKIPS=1 test/run "chaos" $(B)/chaos.log \
	    $(B)/chaos --seconds $(CHAOS_SECONDS) $(if $(SEED),--seed $(SEED)) --keep $(B)/chaos-kept

soak:
	@bin/install-packages $(RUN_PACKAGES) python3-redis iproute2 iptables
	@$(MAKE_ALL) $(JOBS) programs
	@MAILRAFTD=$(B)/mailraftd test/run "soak" $(B)/soak.log \
	    $(ISOLATED_PYTHON) test/soak/main.py '$(MINUTES)' $(B)/soak-kept $(SEED)

test-model:
	@bin/install-packages rumur libc6-dev python3
	@/usr/bin/python3 -B test/model/check.py $(FILTER)

# Tests the simulator with planted faults. MUTANTS="name name" selects some of them.
sim-mutants:
	@bin/install-packages $(RUN_PACKAGES) patch
	@$(MAKE_ALL) $(JOBS) $(B)/sim
	@+B=$(B) test/sim/mutants/run $(MUTANTS)

sim: $(B)/sim
	@$(B)/sim $(if $(SEED),--seed $(SEED) $(addprefix --without ,$(WITHOUT)) $(addprefix --until ,$(UNTIL)),\
	    --seeds $(SEEDS) --first-seed $(FIRST_SEED))

# This program does nothing. It links only if no object of the Raft half needs Lua or the other archive.
$(B)/raft-alone: $(B)/libmailraft.a
	$(call step,LD)echo 'int main(void) { return 0; }' | \
	    $(CC) $(LDFLAGS) -o $@ -x c - -x none -Wl,--whole-archive $< -Wl,--no-whole-archive $(RAFT_LIBS)

# The wrapper of the clock is in test/unit/lib/fake_clock.c, and that of statfs in test/unit/base/trash_test.c.
$(B)/unit: $(call objects,$(UNIT_TESTS) test/counter.c test/transcript.c \
             $(filter-out %/stage.c %/counting.c,$(wildcard test/unit/lib/*.c))) $(LIBRARY) $(CHECK_O)
	$(call step,LD)$(CC) $(LDFLAGS) -Wl,--wrap=clock_now_us,--wrap=statfs -o $@ $^ $(LIBS) $(CHECK_L)

$(B)/unit_sim: $(call objects,$(UNIT_SIM_TESTS) test/unit/lib/stage.c test/unit/lib/counting.c test/counter.c) \
               $(SIM_O) $(LIBRARY) $(CHECK_O)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(SIM_L) $(CHECK_L)

# Scenarios run whole clusters on the simulator, or one node whose peers the test plays (test/unit/lib/stage.h).
$(B)/scenarios: $(call objects,$(SCENARIOS) test/unit/lib/stage.c test/counter.c) $(SIM_O) $(LIBRARY) $(CHECK_O)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(SIM_L) $(CHECK_L)

# Simulated code must not use the real machine. Otherwise two runs of the same seed could differ.
$(B)/sim: $(call objects,test/sim/main.c test/counter.c) $(SIM_O) $(LIBRARY)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(SIM_L)
	@! nm -u $@ | grep -wE 'socket|openat|fdatasync|getrandom|pthread_create' || \
	    { echo "$@ calls the functions above, which the simulator must replace" >&2; exit 1; }

$(B)/cluster: $(call objects,$(CLUSTER_TESTS)) $(LIBRARY) $(CHECK_O)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) $(CHECK_L) -lhiredis

$(B)/chaos: $(CHAOS_O)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ -ljson-c -lxxhash -lhiredis -lssl -lcrypto

$(B)/chaos_parts/%.o: %.c $(B)/flags
	$(call compile,$(CC) $(CPPFLAGS) -DCHECK_PLAIN_RUNNER=1 $(CFLAGS) -Itest)

# A counter that uses the public library, for tests.
$(B)/counterd: $(call objects,test/cluster/programs/counterd.c test/counter.c) $(LIBRARY)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(PUBLIC_LIBS)

# mailraftd as a version that applies a certain write wrongly.
$(B)/wrong/mailraftd: $(B)/src/mailraftd/main.o $(B)/test/cluster/programs/wrong_set.o $(B)/wrong/strings.o $(LIBRARY)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/wrong/strings.o: src/store/types/strings.c $(B)/flags
	$(call compile,$(CC) $(CPPFLAGS) $(CFLAGS) -Dstore_set=right_set)

# A library that tests preload into mailraftd, to make its disk or name server fail or hang. It is built without a
# sanitizer, because the program may already have one.
$(B)/preload.so: $(B)/preloaded/test/cluster/programs/preload.o
$(B)/resolver.so: $(B)/preloaded/test/cluster/clients/resolver.o
$(B)/slow_disk.so: $(B)/preloaded/test/bench/peers/slow_disk.o
$(B)/preload.so $(B)/resolver.so $(B)/slow_disk.so:
	$(call step,LD)$(CC) -shared -o $@ $^

$(B)/preloaded/%.o: %.c $(B)/flags
	$(call compile,$(CC) -std=c23 -D_GNU_SOURCE $(WARNINGS) -O2 -g -fPIC)

$(B)/bench: $(call objects,$(filter-out %/library.c test/bench/peers/%,$(call c_files,test/bench))) $(LIBRARY)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) -lhiredis

$(B)/zone-load: $(call objects,test/bench/peers/zone_load.c) $(B)/libmailraft.a
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) -lhiredis

$(B)/library-bench: $(call objects,test/bench/library.c) $(B)/lib/libmailraft.a
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(PUBLIC_LIBS)

# test/stubs lists the tests of a script, for each C file that includes "stubs/PATH".
STUB_USERS := $(wildcard test/cluster/*.c test/cluster/others/*.c) test/unit/project/jobs_test.c
STUBS      := $(addprefix $(B)/generated/,$(sort $(shell sed -n 's/^.include "\(stubs.*\)"/\1/p' $(wildcard $(STUB_USERS)) </dev/null)))

$(call objects,$(STUB_USERS)): | $(STUBS)
$(STUBS): $(B)/generated/stubs/%: test/% test/stubs
	@mkdir -p $(@D)
	$(call step,GEN)test/stubs $< >$@

# FILES="path path" checks only these files.
lint: $(B)/generated/raft_message.pb-c.c $(STUBS)
	@CPPFLAGS='$(subst ',,$(CPPFLAGS))' test/lint $(FILES)

# A higher level would cost the tests' own code more time in the compiler than it saves.
$(B)/test/unit/%.o $(B)/test/scenarios/%.o $(B)/test/cluster/%.o: private override CFLAGS += $(if $(SANITIZE),-Og,-O0 -g1)

# FROM=.build/dist tests the files of make dist, instead of building new ones.
test-package: $(if $(FROM),,deb)
	@bin/install-packages debootstrap
	test/package $(or $(FROM),.build/deb)/mailraft_*.deb

.PHONY: test-archive
test-archive: $(if $(FROM),,archive)
	@bin/install-packages qemu-user libc6-arm64-cross redis-tools iproute2
	test/archive $(or $(FROM),.build/archive)/mailraft-$(VERSION)-linux

.PHONY: test-guest guest-root run-guest
test-guest: guest-root
	@$(MAKE_ALL) run-guest
	rm -r .build/guest/root

guest-root:
	@bin/install-packages mmdebstrap debian-archive-keyring dpkg-dev e2fsprogs qemu-system-x86 python3-redis
	@test/cluster/clients/install .build/clients
	@mkdir -p .build/guest
	test/guest/build .build/guest/root >.build/guest/build.log 2>&1 || { tail -n 30 .build/guest/build.log; false; }

run-guest:
	@test/run "systemd, Docker and a kubelet" .build/guest/tests.log test/guest/run .build/guest/root \
	    .build/clients/kubernetes/bin '$(FILTER)'
	rm .build/guest/disk

test-dist: dist
	@$(MAKE_ALL) run-dist

run-dist:
	@bin/install-packages $(DEB_PACKAGES) git redis-tools iproute2
	test/dist $(or $(STEPS),twice source)

test-new-user:
	@bin/install-packages debootstrap debian-archive-keyring git
	test/new-user $(or $(SUITE),trixie)

$(call objects,$(call tests_of,*)): | $(B)/generated/raft_message.pb-c.c

# test/jobs/common.py reads the lists of tests with this.
print-%:
	@echo $($*)

help-tests:
	@echo
	@echo 'make check                lint what has changed, run the quick unit tests and $(CHECK_SEEDS) seeds'
	@echo 'make test                 install missing packages, build, and run the quick tests, also with real clusters'
	@echo '                          FILTER="pile/*" selects some. STALL=1 freezes the nodes half of the time.'
	@echo 'make test-all             run make test, the marked tests of these four, and test-chart QUICK=1.'
	@echo '                          Alone, they run all their tests, or those with MARKS="quick slow timed needs":'
	@echo 'make test-unit            run the unit tests'
	@echo 'make test-sim             run the scenarios and simulate TEST_SEEDS=n clusters (default: $(TEST_SEEDS))'
	@echo 'make test-cluster         run the tests with real processes. FILTER="elections/*" selects some.'
	@echo 'make test-chaos           break real nodes for TEST_CHAOS_SECONDS=n (default: $(TEST_CHAOS_SECONDS))'
	@echo
	@echo 'make test-release         run all checks that have not passed for this tree. PART="a b" selects groups or'
	@echo '                          parts. AGAIN=1 also runs those that have passed.'
	@echo 'make release-status       list the parts of make test-release, and which have passed for this tree'
	@echo 'make test-promises        open the data of every release, and upgrade from the last one'
	@echo 'make run-unit             build and run one program: also run-unit_sim and run-scenarios. FILTER works.'
	@echo 'make sim SEEDS=n          simulate n clusters, from FIRST_SEED=m on (default: $(FIRST_SEED))'
	@echo 'make sim SEED=s           simulate one cluster and print its trace. WITHOUT=kill,loss,7-20 leaves out these'
	@echo '                          kinds and numbers of faults. UNTIL=us ends all faults at that simulated microsecond.'
	@echo 'make sim-mutants          plant faults into copies of the source, and show how soon the simulator finds each.'
	@echo '                          MUTANTS="name name" selects some, and MUTANTS=--changed those near a change.'
	@echo 'make test-model           search all states of the model of damage and lost folders. FILTER=name: one search'
	@echo 'make chaos SECONDS=n      break real nodes and their network for n seconds (default: $(CHAOS_SECONDS)).'
	@echo '                          SEED=s repeats the faults of an earlier run.'
	@echo 'make soak MINUTES=n       look for leaks under a mixed load with faults (default: $(MINUTES)). SEED=s works, too.'
	@echo 'make test-failovers       kill KILLS=n leaders (default: 1000), with pauses, partitions and broken connections'
	@echo '                          in between. The clients of a living node must get every answer.'
	@echo 'make test-clients         run each client library of the manual while its node is killed, silent or cut off.'
	@echo '                          FILTER="ioredis/Sentinel/*" selects some.'
	@echo 'make test-file-systems    cut the power of a real ext4 and XFS, and fill them. Needs root and a loop device.'
	@echo 'make test-workers         run real workers of job queues through ROUNDS=n restarts and faults (default: 20).'
	@echo '                          FILTER=outages selects one test. RELEASE=commit tests the node of a release.'
	@echo 'make test-laravel         check with the real Laravel that a malformed job does not block its queue.'
	@echo 'make test-chart           test the image, and the chart with a control plane. Needs root. QUICK=1: a part.'
	@echo '                          FILTER=word selects the tests with this word in their names.'
	@echo 'make kubernetes-yaml      render conf/kubernetes.yaml from the chart'
	@echo 'make fuzz SECONDS=n       fuzz each target for n seconds (default: $(FUZZ_SECONDS)). TARGET=x selects one of:'
	@echo '                          $(FUZZ_TARGETS)'
	@echo 'make fuzz-corpus          fuzz each target for 3 seconds'
	@echo 'make fuzz-seeds           write the initial inputs of all fuzz targets again'
	@echo 'make test-package         install, upgrade and purge the Debian package in a fresh system. Needs root.'
	@echo 'make test-archive         run the archives with nothing but glibc 2.34, and with arm64 under qemu'
	@echo 'make test-guest           run the real systemd, Docker and kubelet under qemu. Needs root. FILTER=word works.'
	@echo 'make test-dist            check that make dist gives the same files twice, and that its archive builds and runs'
	@echo 'make test-new-user        try make run and make test in a fresh Debian 13, or in SUITE=name. Needs root.'
	@echo 'make screenshot           take the picture of the status page again, and others in $(B)/screenshots'
	@echo 'make lint                 check the format, and run the linters of C and of scripts. FILES="a b" selects some.'
	@echo 'make bench                run the benchmark. QUICK=1: fewer samples. test/bench/README.md lists its parts.'
	@echo '                          GROWTH=1: name the costs that have grown since the last release, or BASELINE=commit.'

-include test/fuzz/fuzz.mk test/bench/bench.mk
