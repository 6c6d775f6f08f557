# bench.mk - the part of the Makefile that runs the benchmark.

.PHONY: bench

# The parts of the program bench that were asked for. A quick run of PEERS leaves the committed page alone.
BENCH_PARTS = $(ELECTIONS)$(SERVICE)$(SCRIPTS)$(SNAPSHOTS)$(MEMBERS)$(TLS)$(TYPES)$(COSTS)$(MOVES)$(RELEASED)

# The commit with which RELEASED and ROWS compare the present program.
BASELINE = $(lastword $(RELEASES))

bench:
	@bin/install-packages $(BENCH_PACKAGES)
ifneq ($(or $(PEERS),$(if $(BENCH_PARTS)$(EVICTION)$(MEMORY)$(LARGE)$(ROWS)$(SUBMIT),,all)),)
	@$(MAKE_ALL) $(JOBS) programs $(B)/slow_disk.so
	@test/cluster/clients/install .build/clients
	/usr/bin/python3 -B test/bench/peers/main.py $(if $(QUICK),--quick) $(B) .build/clients $(if $(QUICK),$(B),test/bench)
endif
ifneq ($(ROWS),)
	@$(MAKE_ALL) $(JOBS) programs $(B)/slow_disk.so release-program RELEASES=$(BASELINE)
	@test/cluster/clients/install .build/clients
	/usr/bin/python3 -B test/bench/peers/rows.py --rows='$(ROWS)' $(if $(ROUNDS),--rounds=$(ROUNDS)) \
	    $(if $(SLOW_DISK),--slow) $(if $(FAR),--far) $(B) .build/clients \
	    $(BASELINE)=$(call release_program,$(BASELINE))
endif
ifneq ($(EVICTION),)
	@$(MAKE_ALL) $(JOBS) programs
	@test/cluster/clients/install .build/clients
	/usr/bin/python3 -B test/bench/peers/eviction.py $(if $(QUICK),--quick) $(if $(ONLY),--only=$(ONLY)) \
	    $(B) .build/clients
endif
ifneq ($(or $(SUBMIT),$(if $(BENCH_PARTS)$(PEERS)$(EVICTION)$(MEMORY)$(LARGE)$(ROWS),,all)),)
	@$(MAKE_ALL) $(JOBS) $(B)/library-bench
	rm -rf $(B)/library-data && $(B)/library-bench $(B)/library-data && rm -rf $(B)/library-data
endif
ifneq ($(MEMORY),)
	@$(MAKE_ALL) $(JOBS) programs
	@test/cluster/clients/install .build/clients
	/usr/bin/python3 -B test/bench/peers/memory.py $(if $(QUICK),--quick) $(ONLY:%=--only=%) $(B) .build/clients
endif
ifneq ($(LARGE),)
	$(if $(filter-out bulk crowd keys,$(LARGE)),$(error LARGE must be bulk, crowd or keys))
	@$(MAKE_ALL) $(JOBS) programs
	@test/cluster/clients/install .build/clients
	/usr/bin/python3 -B test/bench/peers/$(LARGE).py $(if $(QUICK),--quick) $(ONLY:%=--only=%) $(KEYS:%=--keys=%) \
	    $(B) .build/clients
endif
ifneq ($(or $(BENCH_PARTS),$(if $(PEERS)$(EVICTION)$(MEMORY)$(LARGE)$(ROWS)$(SUBMIT),,all)),)
	@$(MAKE_ALL) $(JOBS) programs $(B)/bench $(if $(RELEASED),release-program RELEASES=$(BASELINE))
	$(B)/bench $(if $(QUICK),--quick) $(if $(ELECTIONS),--elections) $(if $(SERVICE),--service) \
	    $(if $(SCRIPTS),--scripts) $(if $(SNAPSHOTS),--snapshots) $(if $(MEMBERS),--members) \
	    $(if $(TLS),--tls) $(if $(TYPES),--types) $(if $(COSTS),--costs) $(if $(MOVES),--moves) \
	    $(if $(RELEASED),--released=$(call release_program,$(BASELINE))) \
	    $(if $(NO_LOADS),--no-loads) $(B)/mailraftd $(B)
endif
