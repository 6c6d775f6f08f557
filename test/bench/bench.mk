# bench.mk - the part of the Makefile that runs the benchmark. README.md lists its parts.

.PHONY: bench

# The commit with which GROWTH, RELEASED and ROWS compare the present program. It is built with its own optimization.
BASELINE        = $(lastword $(RELEASES))
BASELINE_FOLDER = .build/baselines/$(BASELINE)

BENCH_USUAL := PEERS SUBMIT ELECTIONS FAILOVER MEMBERS TLS MOVES
BENCH_PARTS := $(BENCH_USUAL) GROWTH ROWS RELEASED COMMANDS EVICTION MEMORY LARGE STEADY VOLUME
BENCH_ASKED := $(foreach part,$(BENCH_PARTS),$(if $($(part)),$(part)))
# $(call bench_if,PARTS,TEXT) is TEXT if one of these parts runs.
bench_if      = $(if $(filter $(1),$(or $(strip $(BENCH_ASKED)),$(BENCH_USUAL))),$(2))
bench_script  = /usr/bin/python3 -B test/bench/peers/$(1).py $(2) $(B) .build/clients
BENCH_QUICK   = $(if $(QUICK),--quick)
BENCH_OPTIONS = $(BENCH_QUICK) $(ONLY:%=--only=%)
BENCH_ROWS    = --rows='$(ROWS)' $(ROUNDS:%=--rounds=%) $(if $(SLOW_DISK),--slow) $(if $(FAR),--far)
BENCH_IN_C    = $(strip $(call bench_if,ELECTIONS,--elections) $(call bench_if,FAILOVER,--failover) \
                  $(call bench_if,MEMBERS,--members) $(call bench_if,TLS,--tls) $(call bench_if,MOVES,--moves) \
                  $(call bench_if,RELEASED,--released=$(BASELINE_FOLDER)/mailraftd))
# GROWTH alone needs no other servers and no other clients, so $(call bench_full,TEXT) is empty then.
bench_full    = $(call bench_if,$(filter-out GROWTH,$(BENCH_PARTS)),$(1))

$(B)/steady-load: $(call objects,test/bench/peers/steady_load.c)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ -lhiredis -lm

# A quick run of PEERS leaves the committed page alone. A quick or partial run of STEADY leaves its plot alone.
bench:
	$(if $(filter-out bulk crowd keys,$(LARGE)),$(error LARGE must be bulk, crowd or keys))
	@bin/install-packages $(RUN_PACKAGES) python3-redis $(call bench_full,$(BENCH_PACKAGES))
	@$(MAKE_ALL) $(JOBS) programs $(addprefix $(B)/,slow_disk.so $(call bench_full,bench library-bench zone-load)) \
	    $(call bench_if,STEADY,$(B)/steady-load)
	@$(call bench_if,GROWTH ROWS RELEASED,bin/install-packages $(RELEASE_PACKAGES) && \
	    CCACHE='$(CCACHE)' test/cluster/releases/build $(BASELINE) $(BASELINE_FOLDER))
	@$(call bench_full,test/cluster/clients/install .build/clients)
	$(call bench_if,GROWTH,/usr/bin/python3 -B test/bench/peers/growth.py $(B) $(BASELINE_FOLDER))
	$(call bench_if,PEERS,$(call bench_script,main,$(BENCH_OPTIONS) $(ROUNDS:%=--rounds=%)) \
	    $(if $(QUICK),$(B),test/bench))
	$(call bench_if,ROWS,$(call bench_script,rows,$(BENCH_ROWS)) $(BASELINE)=$(BASELINE_FOLDER)/mailraftd)
	$(call bench_if,COMMANDS,$(call bench_script,commands,$(BENCH_QUICK)))
	$(call bench_if,EVICTION,$(call bench_script,eviction,$(BENCH_OPTIONS)))
	$(call bench_if,MEMORY,$(call bench_script,memory,$(BENCH_OPTIONS)))
	$(call bench_if,LARGE,$(call bench_script,$(LARGE),$(BENCH_OPTIONS) $(KEYS:%=--keys=%)))
	$(call bench_if,STEADY,$(call bench_script,steady,$(BENCH_OPTIONS) $(KEYS:%=--keys=%) $(ROUNDS:%=--rounds=%)) \
	    $(if $(QUICK)$(ONLY),$(B),test/bench))
	$(call bench_if,VOLUME,$(call bench_script,volume,$(BENCH_QUICK) $(ROUNDS:%=--rounds=%)))
	$(call bench_if,SUBMIT,rm -rf $(B)/library-data && $(B)/library-bench $(B)/library-data && rm -r $(B)/library-data)
	$(if $(BENCH_IN_C),$(B)/bench $(BENCH_QUICK) $(BENCH_IN_C) $(B)/mailraftd $(B))
