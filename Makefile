# mailraft - a Raft server in C.
#
#   make            builds bin/mailraftd, bin/mailraft-move, bin/mailraft-relay and the library
#   make run        installs missing packages, builds, and starts three nodes on this machine
#   make test       installs missing packages, builds, and runs the usual tests (see test/README.md)
#   make help       lists all other targets
#
# Every target accepts CC=clang, SANITIZE=thread or SANITIZE=address,undefined, and WERROR=1. All products are in
# .build/<compiler>-<variant>/. Only those of the plain variant are copied to bin/.

VERSION := 0.3.0
PREFIX  ?= /usr/local
LIBDIR  ?= $(PREFIX)/lib
CC      := $(if $(filter default,$(origin CC)),gcc,$(CC))

comma    := ,
VARIANT  := $(if $(SANITIZE),$(subst $(comma),-,$(SANITIZE)),plain)
COMPILER := $(notdir $(firstword $(CC)))
B        := .build/$(COMPILER)-$(VARIANT)

WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes \
            $(if $(WERROR),-Werror)
# The reports of a sanitizer need only functions and lines, which -g1 gives in less time.
CFLAGS   ?= -O2 $(if $(SANITIZE),-g1,-g)
# Assertions stay on in releases, so NDEBUG is never defined.
override CFLAGS += -std=c11 -D_GNU_SOURCE -fno-omit-frame-pointer -pthread $(WARNINGS) \
            $(if $(SANITIZE),-fsanitize=$(SANITIZE) -fno-sanitize-recover=all)
CPPFLAGS += -Isrc -Iinclude -I$(B)/generated -DMAILRAFT_VERSION='"$(VERSION)"'
LDFLAGS  += -pthread $(if $(SANITIZE),-fsanitize=$(SANITIZE))
# gcc optimises mailraftd as a whole when it links it. The objects also hold plain code, so that tests link quickly.
LTO      ?= $(if $(SANITIZE),,$(filter gcc,$(COMPILER)))
LDFLAGS  += -fno-lto
PIC      := -fPIC -fno-semantic-interposition
export TSAN_OPTIONS := suppressions="$(CURDIR)/test/tsan-suppressions"

# These two need Lua, which is only in the programs that run scripts.
LUA_LIBS := -Wl,--push-state,--as-needed -llua5.1-cjson -llua5.1-bitop -Wl,--pop-state
# libJudy is linked statically, because a shared one may ignore the JudyMalloc() of src/data/dues.c.
SIM_LIBS := -lxxhash -lsodium -l:libJudy.a $(LUA_LIBS) -llzf -lmd -lm
LIBS     := -ljson-c -lprotobuf-c -lssl -lcrypto -lhttp_parser -lsystemd $(SIM_LIBS)
RAFT_LIBS := -lprotobuf-c -lssl -lcrypto -lxxhash -lsodium

objects   = $(patsubst %.c,$(B)/%.o,$(1))
c_files   = $(wildcard $(addsuffix /*.c,$(1)) $(addsuffix /*/*.c,$(1)))

# All code except the programs' main() is in two archives: the Raft half in libmailraft.a, and the rest in
# libmailraftd.a. The linker takes an object from an archive only for functions that are still missing. So a program can
# replace a part of the library by linking its own objects first. For example,
# test/sim/sim_disk.c has all functions of src/base/disk.h, and src/base/disk.c stays out of the simulator.
MAINS    := src/mailraftd/main.c src/move/main.c src/relay/main.c
SOURCES  := $(filter-out src/library/examples/%,$(call c_files,src/*))
RAFT_C   := $(call c_files,$(addprefix src/,raft mail storage net base))
LIBRARY  := $(B)/libmailraftd.a $(B)/libmailraft.a
PROTO_O  := $(B)/generated/raft_message.pb-c.o
LUA_O    := $(B)/generated/lua.o
LUA_A    := $(shell $(CC) -print-file-name=liblua5.1.a 2>/dev/null)
SIM_O    := $(call objects,$(filter-out test/sim/main.c,$(call c_files,test/sim)))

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
CLUSTER_TESTS  := $(wildcard $(addprefix test/cluster/,*.c lib/*.c others/*.c))
# The commits that were released, oldest first. Tests run their real programs. release_test.c is left out with
# sanitizers, because those programs have none.
RELEASES       := cadd401 3e199b5 c5c7137e
release_program = .build/releases/$(1)/mailraftd
CLUSTER_TESTS  := $(filter-out $(if $(SANITIZE),test/cluster/others/release_test.c),$(CLUSTER_TESTS))
# client_table_test.c tests a text and other people's programs, which one run does well enough.
CLUSTER_TESTS  := $(filter-out $(if $(SANITIZE),test/cluster/others/client_table_test.c),$(CLUSTER_TESTS))
# installed_test.c builds programs as a user does, without a sanitizer.
CLUSTER_TESTS  := $(filter-out $(if $(SANITIZE),test/cluster/others/installed_test.c),$(CLUSTER_TESTS))
# The recipes and the real clients test texts and other people's programs. They add no race to those of the other tests.
CLUSTER_TESTS  := $(filter-out $(if $(findstring thread,$(SANITIZE)),%/recipes_test.c %/real_clients_test.c),\
                    $(CLUSTER_TESTS))
# With a sanitizer, test/check.h has Criterion's macros with our own runner.
CHECK_O  := $(if $(SANITIZE),$(B)/test/check.o)
CHECK_L  := $(if $(SANITIZE),,-lcriterion)

PROGRAMS := $(B)/mailraftd $(B)/mailraft-move $(B)/mailraft-relay

# Debian packages for building and running, and the larger sets for tests, fuzzing, packaging and benchmarks.
RUN_PACKAGES  := $(if $(filter gcc clang,$(COMPILER)),$(COMPILER)) libc6-dev libjson-c-dev libprotobuf-c-dev \
                 protobuf-c-compiler libxxhash-dev libsodium-dev libjudy-dev liblua5.1-0-dev lua-cjson-dev libmd-dev \
                 lua-bitop-dev libssl-dev libhttp-parser-dev libsystemd-dev liblzf-dev util-linux
TEST_PACKAGES := $(RUN_PACKAGES) libcriterion-dev libhiredis-dev redis-tools python3-redis nodejs npm g++ pkgconf \
                  python3-django-redis python3-dogpile.cache php-cli php-redis iproute2 iptables openssl curl \
                  ruby-sidekiq python3-celery python3-rq python3-channels-redis python3-tooz php-nrk-predis \
                  python3-yaml
FUZZ_PACKAGES := $(RUN_PACKAGES) clang libclang-rt-dev openssl
DEB_PACKAGES  := $(RUN_PACKAGES) build-essential debhelper
LINT_PACKAGES := clang-format clang-tidy cppcheck shellcheck pyflakes3 eslint node-typescript
BENCH_PACKAGES := $(RUN_PACKAGES) libhiredis-dev redis-tools etcd-server nghttp2-client openssl python3-redis nodejs npm

# make sim SEEDS=n FIRST_SEED=m runs the seeds m to m+n-1. make sim SEED=s runs one seed and prints its trace. WITHOUT
# leaves out the faults that it lists (test/sim/faults/plan.h). UNTIL ends all faults at that simulated microsecond.
SEEDS      ?= 1000
FIRST_SEED ?= 0
TEST_SEEDS ?= 300
# make check leaves out the suites of unit tests that take seconds, unless x.c, x.h or x_test.c of suite x has changed.
CHECK_SEEDS  ?= 30
SLOW_SUITES  := crash interpreter recovery redis swarm work
CHANGED       = $(shell test/changed || echo unknown)
CHECK_LEFT    = $(filter-out $(patsubst %_test,%,$(basename $(notdir $(filter %.c,$(CHANGED))))),$(SLOW_SUITES))
CHECK_OPTIONS = -j$(shell expr 2 \* $$(nproc)) --filter '!($(subst $() ,|,$(or $(CHECK_LEFT),none)))/*'
# How many tests with processes run at a time. They wait more than they compute.
CLUSTER_JOBS ?= 4
# make chaos SECONDS=n SEED=s
CHAOS_SECONDS      := $(or $(SECONDS),180)
TEST_CHAOS_SECONDS ?= 15

# Targets that install packages run a second make for the rest, because make must not look at other files before the
# packages are installed. The second make uses all cores, unless -j was given.
MAKE_ALL := $(MAKE) --no-print-directory
JOBS      = $(if $(findstring -j,$(MAKEFLAGS)),,-j$(shell nproc))

.DELETE_ON_ERROR:
.PHONY: all programs tests run check test test-unit test-sim test-cluster test-chaos sim sim-mutants chaos fuzz \
        fuzz-programs fuzz-corpus fuzz-seeds release-program lint packages bench clean install deb test-package \
        test-failovers test-clients test-chart kubernetes-yaml test-threads tests-with-threads screenshot library \
        install-library help

all: programs library

programs: $(PROGRAMS)
ifeq ($(VARIANT),plain)
	@for program in $(notdir $(PROGRAMS)); do \
	    cmp -s $(B)/$$program bin/$$program || install -m 755 $(B)/$$program bin/$$program; done
endif

# The thread sanitizer can find races only in these programs, because the simulator has a single thread.
tests-with-threads: programs $(addprefix $(B)/,unit cluster counterd old/mailraftd wrong/mailraftd chaos preload.so)

tests: tests-with-threads $(addprefix $(B)/,unit_sim scenarios sim raft-alone $(if $(SANITIZE),,bench proposerd)) \
       $(if $(SANITIZE),,library)

# Installs all packages that .ci/run needs. make test leaves Chromium out, because Ubuntu has no such package.
packages:
	@bin/install-packages $(sort $(TEST_PACKAGES) $(FUZZ_PACKAGES) $(DEB_PACKAGES) $(LINT_PACKAGES) patch chromium)
	@test/cluster/unpack-tools .build/tools

run:
	@bin/install-packages $(RUN_PACKAGES) redis-tools
	@$(MAKE_ALL) $(JOBS) programs
	@MAILRAFTD=$(B)/mailraftd exec bin/cluster --conf conf

test:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) tests
	@$(MAKE_ALL) test-unit
	@$(MAKE_ALL) test-sim
	@$(MAKE_ALL) test-cluster
	@$(MAKE_ALL) test-chaos
	@$(if $(SANITIZE),,$(MAKE_ALL) test-chart QUICK=1)
	@$(if $(SANITIZE),echo 'Not built with sanitizers: the tests with the last release or the chart or most libraries')
	@test/skips $(patsubst %,$(B)/%.log,unit unit_sim scenarios sim cluster chaos $(if $(SANITIZE),,chart))

# Without a git history, the linters get all files. The unit tests wait a lot, so two run per core.
check:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) programs $(addprefix $(B)/,unit unit_sim sim)
	@$(if $(CHANGED),$(MAKE_ALL) lint FILES='$(filter-out unknown,$(CHANGED))',echo 'No file has changed, so none is linted')
	@test/run "unit tests" $(B)/unit.log $(B)/unit $(CHECK_OPTIONS)
	@test/run "unit tests on the simulator" $(B)/unit_sim.log $(B)/unit_sim $(CHECK_OPTIONS)
	@test/run "simulated runs" $(B)/sim.log $(B)/sim --seeds $(CHECK_SEEDS) --first-seed $(FIRST_SEED)
	@echo 'Left to make test: scenarios, tests with processes, and the slow suites [$(CHECK_LEFT)]'
	@test/skips $(patsubst %,$(B)/%.log,unit unit_sim sim)

test-threads: $(B)/unit
	@test/run "unit tests" $(B)/unit.log $(B)/unit

test-unit: test-threads $(B)/unit_sim
	@test/run "unit tests on the simulator" $(B)/unit_sim.log $(B)/unit_sim

test-sim: $(B)/scenarios $(B)/sim
	@test/run "scenarios" $(B)/scenarios.log $(B)/scenarios
	@test/run "simulated runs" $(B)/sim.log $(B)/sim --seeds $(TEST_SEEDS) --first-seed $(FIRST_SEED)

test-cluster: programs $(B)/cluster $(B)/counterd $(B)/old/mailraftd $(B)/wrong/mailraftd $(B)/preload.so
	@test/cluster/clients/install .build/clients
	@test/cluster/unpack-tools .build/tools
	@$(if $(SANITIZE)$(filter-out release/% moving/%,$(FILTER)),,$(MAKE_ALL) release-program)
	@$(if $(SANITIZE),,rm -rf $(B)/prefix && $(MAKE_ALL) -s install-library DESTDIR= PREFIX="$(CURDIR)/$(B)/prefix" \
	    LIBDIR="$(CURDIR)/$(B)/prefix/lib")
	@MAILRAFTD=$(B)/mailraftd MAILRAFT_RELAY=$(B)/mailraft-relay COUNTERD=$(B)/counterd \
	    MAILRAFTD_OLD=$(B)/old/mailraftd MAILRAFTD_WRONG=$(B)/wrong/mailraftd PRELOAD=$(B)/preload.so \
	    $(foreach commit,$(RELEASES),MAILRAFTD_$(commit)=$(call release_program,$(commit))) \
	    MAILRAFT_MOVE=$(B)/mailraft-move MAILRAFT_PREFIX=$(B)/prefix \
	    CLIENTS=.build/clients test/run "tests with processes" $(B)/cluster.log $(B)/cluster -j$(CLUSTER_JOBS) \
	    $(if $(FILTER),--filter '$(FILTER)')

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

test-chart:
	@bin/install-packages $(TEST_PACKAGES)
	@$(MAKE_ALL) $(JOBS) $(B)/mailraftd
	@test/cluster/clients/install .build/clients
	@test/cluster/unpack-tools .build/tools
	@test/run "the Helm chart" $(B)/chart.log test/chart/run $(B)/mailraftd .build/clients/kubernetes/bin .build/tools \
	    $(if $(QUICK),--quick) $(if $(FILTER),--only '$(FILTER)')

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

release-program:
	@for commit in $(RELEASES); do test/cluster/releases/build $$commit .build/releases/$$commit || exit; done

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

# Tests the simulator with planted faults. MUTANTS="name name" selects some of them.
sim-mutants:
	@bin/install-packages $(RUN_PACKAGES) patch
	@$(MAKE_ALL) $(JOBS) $(B)/sim
	@+B=$(B) test/sim/mutants/run $(MUTANTS)

sim: $(B)/sim
	@$(B)/sim $(if $(SEED),--seed $(SEED) $(addprefix --without ,$(WITHOUT)) $(addprefix --until ,$(UNTIL)),\
	    --seeds $(SEEDS) --first-seed $(FIRST_SEED))

$(B)/libmailraft.a: $(call objects,$(RAFT_C)) $(PROTO_O)
$(B)/libmailraftd.a: $(call objects,$(filter-out $(MAINS) $(RAFT_C),$(SOURCES))) $(LUA_O)
$(LIBRARY):
	@rm -f $@
	ar qcs $@ $^

# This program does nothing. It links only if no object of the Raft half needs Lua, Judy or the other archive.
$(B)/raft-alone: $(B)/libmailraft.a
	echo 'int main(void) { return 0; }' | \
	    $(CC) $(LDFLAGS) -o $@ -x c - -x none -Wl,--whole-archive $< -Wl,--no-whole-archive $(RAFT_LIBS)

# The library for users' programs is one object, in which only the public names are global. The static and the shared
# library are both made from it. Its parts are the same objects as mailraftd's, so they are position-independent. The
# names that begin with mailraft__ are those of protobuf-c.
SONAME      := libmailraft.so.0
PUBLIC_O    := $(call objects,$(wildcard src/library/*.c src/config/*.c))
PUBLIC_LIBS := -ljson-c $(RAFT_LIBS)
$(PUBLIC_O) $(call objects,$(RAFT_C)) $(PROTO_O): private override CFLAGS += $(PIC)

library: $(B)/lib/libmailraft.a $(B)/lib/$(SONAME)

$(B)/lib/mailraft.o: $(PUBLIC_O) $(B)/libmailraft.a
	@mkdir -p $(@D)
	$(LD) -r -o $@ $^
	objcopy -R '.gnu.lto_*' -R '.gnu.debuglto_*' --wildcard -G 'mailraft_[a-z]*' -G 'MAILRAFT_*' $@

$(B)/lib/libmailraft.a: $(B)/lib/mailraft.o
	@rm -f $@
	ar qcs $@ $^

# The library stays loaded after dlclose(), because a thread that waits for a name server may outlive its node.
$(B)/lib/$(SONAME): $(B)/lib/mailraft.o src/library/exports.map
	$(CC) $(LDFLAGS) -shared -Wl,-soname,$(SONAME),--version-script,src/library/exports.map,-z,nodelete \
	    $(if $(SANITIZE),,-Wl$(comma)--no-undefined) -o $@ $< $(PUBLIC_LIBS)

# A node's threads have stacks of 256 KiB (base/thread.c). The mover runs on its main thread.
$(B)/src/%.o: private override CFLAGS += $(if $(findstring /move/,$@),,-Wframe-larger-than=131072) \
                                         $(if $(LTO),-flto -ffat-lto-objects)
$(B)/mailraftd: $(B)/src/mailraftd/main.o $(LIBRARY)
	$(CC) $(LDFLAGS) $(if $(LTO),-flto=auto) -o $@ $^ $(LIBS)

$(B)/mailraft-move: $(B)/src/move/main.o $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/mailraft-relay: $(B)/src/relay/main.o $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/unit: $(call objects,$(UNIT_TESTS) test/counter.c test/transcript.c \
             $(filter-out %/stage.c %/counting.c,$(wildcard test/unit/lib/*.c))) $(LIBRARY) $(CHECK_O)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) $(CHECK_L)

$(B)/unit_sim: $(call objects,$(UNIT_SIM_TESTS) test/unit/lib/stage.c test/unit/lib/counting.c test/counter.c) \
               $(SIM_O) $(LIBRARY) $(CHECK_O)
	$(CC) $(LDFLAGS) -o $@ $^ $(SIM_LIBS) $(CHECK_L)

# Scenarios run whole clusters on the simulator, or one node whose peers the test plays (test/unit/lib/stage.h).
$(B)/scenarios: $(call objects,$(SCENARIOS) test/unit/lib/stage.c test/counter.c) $(SIM_O) $(LIBRARY) $(CHECK_O)
	$(CC) $(LDFLAGS) -o $@ $^ $(SIM_LIBS) $(CHECK_L)

# Simulated code must not use the real machine. Otherwise two runs of the same seed could differ.
$(B)/sim: $(call objects,test/sim/main.c test/counter.c) $(SIM_O) $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(SIM_LIBS)
	@! nm -u $@ | grep -wE 'socket|openat|fdatasync|getrandom|pthread_create' || \
	    { echo "$@ calls the functions above, which the simulator must replace" >&2; exit 1; }

$(B)/cluster: $(call objects,$(CLUSTER_TESTS)) $(LIBRARY) $(CHECK_O)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) $(CHECK_L) -lhiredis

$(B)/chaos: $(CHAOS_O)
	$(CC) $(LDFLAGS) -o $@ $^ -lxxhash -lhiredis -lssl -lcrypto

$(B)/chaos_parts/%.o: %.c $(B)/flags
	@mkdir -p $(@D)
	$(CC) $(CPPFLAGS) -DCHECK_PLAIN_RUNNER=1 $(CFLAGS) -Itest -MMD -MP -c -o $@ $<

# A counter that uses the public library, for tests.
$(B)/counterd: $(call objects,test/cluster/programs/counterd.c test/counter.c) $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(PUBLIC_LIBS)

# mailraftd as a version that knows only feature level 1, and one that applies a certain write wrongly.
$(B)/old/mailraftd: $(B)/src/mailraftd/main.o $(B)/old/config.o $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/wrong/mailraftd: $(B)/src/mailraftd/main.o $(B)/test/cluster/programs/wrong_set.o $(B)/wrong/strings.o $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/old/config.o: src/mailraftd/config.c $(B)/flags
	@mkdir -p $(@D)
	$(CC) $(CPPFLAGS) $(CFLAGS) -DFEATURE_HIGHEST=1 -MMD -MP -c -o $@ $<

$(B)/wrong/strings.o: src/store/types/strings.c $(B)/flags
	@mkdir -p $(@D)
	$(CC) $(CPPFLAGS) $(CFLAGS) -Dstore_set=right_set -MMD -MP -c -o $@ $<

# A library that tests preload into mailraftd, to make its disk or name server fail or hang. It is built without a
# sanitizer, because the program may already have one.
$(B)/preload.so: test/cluster/programs/preload.c $(B)/flags
$(B)/resolver.so: test/cluster/clients/resolver.c $(B)/flags
$(B)/slow_disk.so: test/bench/peers/slow_disk.c $(B)/flags
$(B)/preload.so $(B)/resolver.so $(B)/slow_disk.so:
	$(CC) -std=c11 -D_GNU_SOURCE $(WARNINGS) -O2 -g -shared -fPIC -o $@ $(filter %.c,$^)

$(B)/bench: $(call objects,$(filter-out test/bench/proposerd.c,$(call c_files,test/bench))) $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) -lhiredis

# mailraftd with a service that proposes entries to its own node, for the benchmark.
$(B)/proposerd: $(call objects,src/mailraftd/main.c test/bench/proposerd.c) $(LIBRARY)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# Fuzz targets are always built with clang and its sanitizers, whatever CC and SANITIZE say. Inputs that the fuzzer
# learns are in .build/fuzz/corpus, and those that fail in .build/fuzz/found. The targets replace clock, random numbers,
# log, disk and sockets (test/fuzz/fuzz.h).
F             := .build/fuzz
FUZZ_TARGETS  := $(patsubst test/fuzz/%_fuzz.c,%,$(wildcard test/fuzz/*_fuzz.c))
FUZZ_SECONDS   = $(or $(SECONDS),60)
FUZZ_FLAGS    := -Isrc -Iinclude -Itest -I$(F)/generated -DMAILRAFT_VERSION='"$(VERSION)"' -std=c11 -D_GNU_SOURCE \
                 -pthread -O1 -g1 -fno-omit-frame-pointer -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all
FUZZ_LIBRARY  := $(filter-out $(MAINS) src/move/%,$(SOURCES))
FUZZ_OWN      := $(filter-out %_fuzz.c %/seeds.c,$(wildcard test/fuzz/*.c)) test/transcript.c
FUZZ_LIBRARY_O := $(patsubst %.c,$(F)/%.o,$(FUZZ_LIBRARY)) $(F)/generated/raft_message.pb-c.o
FUZZ_OWN_O    := $(patsubst %.c,$(F)/%.o,$(FUZZ_OWN))

fuzz-programs: $(addprefix $(F)/,$(FUZZ_TARGETS))

fuzz:
	@bin/install-packages $(FUZZ_PACKAGES)
	@$(MAKE_ALL) $(JOBS) fuzz-programs
	@test/fuzz/run $(F) test/fuzz/corpus $(FUZZ_SECONDS) $(or $(TARGET),$(FUZZ_TARGETS))

# Runs the inputs in test/fuzz/corpus and fuzzes for a few seconds, for CI.
fuzz-corpus:
	@$(MAKE_ALL) fuzz SECONDS=$(or $(SECONDS),3)

fuzz-seeds: $(F)/seeds
	$(F)/seeds test/fuzz/corpus

$(F)/lib.a: $(FUZZ_LIBRARY_O) $(LUA_O)
	@rm -f $@
	ar qcs $@ $^

$(addprefix $(F)/,$(FUZZ_TARGETS)): $(F)/%: $(F)/test/fuzz/%_fuzz.o $(FUZZ_OWN_O) $(F)/lib.a
	clang -fsanitize=fuzzer,address,undefined -pthread -o $@ $^ $(LIBS)

$(F)/seeds: $(F)/test/fuzz/seeds.o $(FUZZ_OWN_O) $(F)/lib.a
	clang -fsanitize=address,undefined -pthread -o $@ $^ $(LIBS)

$(F)/generated/raft_message.pb-c.c: src/mail/raft_message.proto
	@mkdir -p $(@D)
	protoc-c --c_out=$(@D) --proto_path=src/mail $<

$(F)/generated/raft_message.pb-c.o: $(F)/generated/raft_message.pb-c.c
	clang $(FUZZ_FLAGS) -w -MMD -MP -c -o $@ $<

# These files handle very many numbers. Tracing them for the fuzzer would take most of the time and find nothing.
$(addprefix $(F)/src/,base/bytes.o base/buffer.o): private FUZZ_FLAGS += -fno-sanitize=fuzzer-no-link
$(addprefix $(F)/src/data/,snapshot_codec.o keyspace.o): private FUZZ_FLAGS += -fno-sanitize-coverage=trace-cmp

$(F)/flags: FORCE
	@mkdir -p $(@D); echo '$(FUZZ_FLAGS) $(WARNINGS)' | cmp -s - $@ || echo '$(FUZZ_FLAGS) $(WARNINGS)' > $@

$(F)/%.o: %.c $(F)/flags | $(F)/generated/raft_message.pb-c.c
	@mkdir -p $(@D)
	clang $(FUZZ_FLAGS) $(WARNINGS) -MMD -MP -c -o $@ $<

# FILES="path path" checks only these files.
lint: $(B)/generated/raft_message.pb-c.c
	@CPPFLAGS='$(subst ',,$(CPPFLAGS))' test/lint $(FILES)

# The parts of the program bench that were asked for. A quick run of PEERS leaves the committed page alone.
BENCH_PARTS = $(LOG)$(SERVICE)$(SCRIPTS)$(SNAPSHOTS)$(MEMBERS)$(TLS)$(TYPES)$(COSTS)$(MOVES)$(RELEASED)

bench:
	@bin/install-packages $(BENCH_PACKAGES)
ifneq ($(or $(PEERS),$(if $(BENCH_PARTS),,all)),)
	@$(MAKE_ALL) $(JOBS) programs $(B)/slow_disk.so
	@test/cluster/clients/install .build/clients
	/usr/bin/python3 -B test/bench/peers/main.py $(if $(QUICK),--quick) $(B) .build/clients $(if $(QUICK),$(B),test/bench)
endif
ifneq ($(or $(BENCH_PARTS),$(if $(PEERS),,all)),)
	@$(MAKE_ALL) $(JOBS) programs $(B)/bench $(B)/proposerd $(if $(RELEASED),release-program)
	$(B)/bench $(if $(QUICK),--quick) $(if $(LOG),--log) $(if $(SERVICE),--service) $(if $(SCRIPTS),--scripts) \
	    $(if $(SNAPSHOTS),--snapshots) $(if $(MEMBERS),--members) $(if $(TLS),--tls) $(if $(TYPES),--types) \
	    $(if $(COSTS),--costs) $(if $(MOVES),--moves) \
	    $(if $(RELEASED),--released=$(call release_program,$(lastword $(RELEASES)))) \
	    $(if $(NO_LOADS),--no-loads) $(B)/mailraftd $(B)/proposerd $(B)
endif

$(B)/generated/raft_message.pb-c.c: src/mail/raft_message.proto
	@mkdir -p $(@D)
	protoc-c --c_out=$(@D) --proto_path=src/mail $<

# Generated code is compiled without warnings.
$(PROTO_O): $(B)/generated/raft_message.pb-c.c $(B)/flags
	$(CC) $(CPPFLAGS) $(CFLAGS) -w -MMD -MP -c -o $@ $<

# Debian's Lua, as one object with the libraries that scripts get. Its calls of two functions lead to
# src/lua/interning.h. Its code has a section of its own, by which src/lua/ticker.c recognizes it.
$(LUA_O): $(LUA_A)
	@mkdir -p $(@D)
	$(LD) -r -o $@ $(addprefix -u luaopen_,base string table math) --wrap=luaS_newlstr --wrap=luaS_resize $<
	objcopy --rename-section .text=lua_code $@

# The assembler embeds the files of the status page. Link-time optimisation would lose its labels.
$(B)/src/admin/status_page.o $(F)/src/admin/status_page.o: $(addprefix src/admin/status_page.,html css js)
$(B)/src/admin/status_page.o: private override CFLAGS += -fno-lto

$(call objects,$(wildcard src/mail/*.c test/unit/*/*_test.c)): | $(B)/generated/raft_message.pb-c.c

# This file changes when the compiler or its flags change. Then everything is built again.
$(B)/flags: FORCE
	@mkdir -p $(@D); echo '$(CC) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) $(LTO) $(PIC)' | cmp -s - $@ || \
	    echo '$(CC) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) $(LTO) $(PIC)' > $@
FORCE:

# With a sanitizer, a higher level would cost the tests' own code more time in the compiler than it saves.
$(B)/test/unit/%.o $(B)/test/scenarios/%.o $(B)/test/cluster/%.o: private override CFLAGS += $(if $(SANITIZE),-Og)

$(B)/%.o: %.c $(B)/flags
	@mkdir -p $(@D)
	$(CC) $(CPPFLAGS) $(CFLAGS) -Itest -MMD -MP -c -o $@ $<

-include $(shell find $(B) $(F) -name '*.d' 2>/dev/null)

TO            = $(DESTDIR)$(PREFIX)
MAN1_SECTIONS = Copying|Following a live Redis|The options of the mover
MAN8_SECTIONS = Command line|The service|Stopping and upgrading
MAN5_SECTIONS = Settings|Passwords|Certificates|Renewing them
# $(call manual,PAGE,SUMMARY,SOURCES,SECTIONS) makes a man page from these sections of these pages of conf/manual.
manual = awk -f bin/manual.awk -v page=$(1) -v summary='$(2)' -v sections='$(4)' -v version=$(VERSION) \
             -v guide='$(PREFIX)/share/doc/mailraft/conf/manual' $(3:%=conf/manual/%.md) >$(B)/$(1)

# The documents keep their folders, because they link to each other.
DOCUMENTS = README.md LICENSE src/embedding.md src/library/examples/* include/mailraft/*.h test/counter.c \
            $$(find conf -path conf/debian -prune -o -regex '.*\.\(md\|json\|png\|cfg\|ya?ml\|tpl\|txt\)' -print)

install-library: library
	install -D -m 644 -t "$(TO)/include/mailraft" include/mailraft/*.h
	install -D -m 644 -t "$(DESTDIR)$(LIBDIR)" $(B)/lib/libmailraft.a $(B)/lib/$(SONAME)
	ln -sf $(SONAME) "$(DESTDIR)$(LIBDIR)/libmailraft.so"
	sed 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@VERSION@|$(VERSION)|; s|@LIBS@|$(PUBLIC_LIBS)|' \
	    src/library/mailraft.pc.in | install -D -m 644 /dev/stdin "$(DESTDIR)$(LIBDIR)/pkgconfig/mailraft.pc"
	for file in $(DOCUMENTS); do install -D -m 644 $$file "$(TO)/share/doc/mailraft/$$file" || exit; done

install: programs install-library
	install -D -m 755 -t "$(TO)/bin" $(PROGRAMS)
	install -m 755 bin/cluster "$(TO)/bin/mailraft-cluster"
	install -D -m 644 conf/completion.bash "$(TO)/share/bash-completion/completions/mailraftd"
	@$(call manual,mailraftd.8,runs one node of a mailraft cluster,command-line install upgrading,$(MAN8_SECTIONS))
	ln -sf mailraftd "$(TO)/share/bash-completion/completions/mailraft-move"
	@$(call manual,mailraft-move.1,copies data between Redis and mailraft,moving-data,$(MAN1_SECTIONS))
	@$(call manual,mailraft.json.5,the config of mailraftd,settings security,$(MAN5_SECTIONS))
	install -D -m 644 -t "$(TO)/share/man/man1" $(B)/mailraft-move.1
	install -D -m 644 -t "$(TO)/share/man/man8" $(B)/mailraftd.8
	install -D -m 644 -t "$(TO)/share/man/man5" $(B)/mailraft.json.5
	@rm $(B)/mailraft-move.1 $(B)/mailraftd.8 $(B)/mailraft.json.5

# The package is built in a copy of the tree, because Debian's tools need debian/ in the top folder.
DEB_TREE := .build/deb/mailraft

deb:
	@bin/install-packages $(DEB_PACKAGES)
	rm -rf .build/deb
	mkdir -p $(DEB_TREE)
	cp -r Makefile README.md LICENSE bin conf conf/debian include src $(DEB_TREE)
	cp --parents test/counter.c $(DEB_TREE)
	cat LICENSE $(wildcard $(patsubst %,/usr/share/doc/%/copyright,liblua5.1-0-dev libjudy-dev)) \
	    >$(DEB_TREE)/debian/copyright
	sed -i 's/@PACKAGES@/$(addsuffix $(comma),$(RUN_PACKAGES))/' $(DEB_TREE)/debian/control
	printf 'mailraft ($(VERSION)) unstable; urgency=medium\n\n  * Built from the source.\n\n -- %s  %s\n' \
	    "$$(sed -n 's/^Maintainer: //p' conf/debian/control)" "$$(date -R)" >$(DEB_TREE)/debian/changelog
	cd $(DEB_TREE) && MAKEFLAGS= dpkg-buildpackage --build=binary --no-sign

test-package: deb
	@bin/install-packages debootstrap
	test/package .build/deb/mailraft_*.deb

clean:
	rm -rf .build bin/mailraftd bin/mailraft-move bin/mailraft-relay

help:
	@echo 'make                      build bin/mailraftd, bin/mailraft-move, bin/mailraft-relay and the library'
	@echo 'make run                  install missing packages, build, and start three nodes on this machine'
	@echo 'make install PREFIX=dir   install programs, library and manuals (default: $(PREFIX)). DESTDIR=dir works, too.'
	@echo 'make install-library      install the library, headers and manual. LIBDIR=dir says where the library goes.'
	@echo 'make deb                  install missing packages, and build the Debian packages in .build/deb'
	@echo 'make clean                remove everything that was built'
	@echo
	@echo 'make check                lint what has changed, run the quick unit tests and $(CHECK_SEEDS) seeds'
	@echo 'make test                 install missing packages, build, and run these four, and test-chart QUICK=1:'
	@echo 'make test-unit            run the unit tests'
	@echo 'make test-sim             run the scenarios and simulate TEST_SEEDS=n clusters (default: $(TEST_SEEDS))'
	@echo 'make test-cluster         run the tests with real processes. FILTER="elections/*" selects some.'
	@echo 'make test-chaos           break real nodes for TEST_CHAOS_SECONDS=n (default: $(TEST_CHAOS_SECONDS))'
	@echo
	@echo 'make sim SEEDS=n          simulate n clusters, from FIRST_SEED=m on (default: $(FIRST_SEED))'
	@echo 'make sim SEED=s           simulate one cluster and print its trace. WITHOUT=kill,loss,7-20 leaves out these'
	@echo '                          kinds and numbers of faults. UNTIL=us ends all faults at that simulated microsecond.'
	@echo 'make sim-mutants          plant faults into copies of the source, and show how soon the simulator finds each.'
	@echo '                          MUTANTS="name name" selects some.'
	@echo 'make chaos SECONDS=n      break real nodes and their network for n seconds (default: $(CHAOS_SECONDS)).'
	@echo '                          SEED=s repeats the faults of an earlier run.'
	@echo 'make test-failovers       kill KILLS=n leaders (default: 1000), with pauses, partitions and broken connections'
	@echo '                          in between. The clients of a living node must get every answer.'
	@echo 'make test-clients         run each client library of the manual while its node is killed, silent or cut off.'
	@echo '                          FILTER="ioredis/Sentinel/*" selects some.'
	@echo 'make test-chart           test the Helm chart against a real control plane. Needs root. QUICK=1: a part.'
	@echo '                          FILTER=word selects the tests with this word in their names.'
	@echo 'make kubernetes-yaml      render conf/kubernetes.yaml from the chart'
	@echo 'make fuzz SECONDS=n       fuzz each target for n seconds (default: $(FUZZ_SECONDS)). TARGET=x selects one of:'
	@echo '                          $(FUZZ_TARGETS)'
	@echo 'make fuzz-corpus          fuzz each target for 3 seconds'
	@echo 'make fuzz-seeds           write the initial inputs of all fuzz targets again'
	@echo 'make test-package         install, upgrade and purge the Debian package in a fresh system. Needs root.'
	@echo 'make screenshot           take the picture of the status page again, and others in $(B)/screenshots'
	@echo 'make lint                 check the format, and run the linters of C and of scripts. FILES="a b" selects some.'
	@echo 'make bench                run the benchmark. QUICK=1: fewer samples. LOG=1: only the replicated log.'
	@echo '                          SERVICE=1: only the key-value service, compared with redis-server and etcd.'
	@echo '                          SNAPSHOTS=1: only snapshots. MEMBERS=1: only changes of the leader and the members.'
	@echo '                          SCRIPTS=1: only scripts. TLS=1: only what TLS costs. TYPES=1: only collections.'
	@echo '                          COSTS=1: only large jobs. RELEASED=1: only a comparison with the last release.'
	@echo '                          NO_LOADS=1 with RELEASED=1: only failover and memory.'
	@echo '                          MOVES=1: only mailraft-move. PEERS=1: only test/bench/peers.md, which it writes.'
	@echo
	@echo 'Every target accepts CC=clang, SANITIZE=thread or SANITIZE=address,undefined, and WERROR=1.'
