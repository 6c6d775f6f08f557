# fuzz.mk - the part of the Makefile that builds and runs the fuzz targets.

.PHONY: fuzz fuzz-programs fuzz-corpus fuzz-seeds

# Fuzz targets are always built with clang and its sanitizers, whatever CC and SANITIZE say. Inputs that the fuzzer
# learns are in .build/fuzz/corpus, and those that fail in .build/fuzz/found. The targets replace clock, random numbers,
# log, disk and sockets (test/fuzz/fuzz.h).
F             := .build/fuzz
FUZZ_TARGETS  := $(patsubst test/fuzz/%_fuzz.c,%,$(wildcard test/fuzz/*_fuzz.c))
FUZZ_SECONDS   = $(or $(SECONDS),60)
FUZZ_FLAGS    := -Isrc -Iinclude -Itest -I$(F)/generated -DMAILRAFT_VERSION='"$(VERSION)"' -std=c23 -D_GNU_SOURCE \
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

# Runs the inputs in test/fuzz/corpus and fuzzes for a few seconds.
fuzz-corpus:
	@$(MAKE_ALL) fuzz SECONDS=$(or $(SECONDS),3)

fuzz-seeds: $(F)/seeds
	$(F)/seeds test/fuzz/corpus

$(F)/lib.a: $(FUZZ_LIBRARY_O) $(LUA_O)
	@rm -f $@
	$(call step,AR)ar qcs $@ $^

$(addprefix $(F)/,$(FUZZ_TARGETS)): $(F)/%: $(F)/test/fuzz/%_fuzz.o $(FUZZ_OWN_O) $(F)/lib.a
	$(call step,LD)clang-22 -fsanitize=fuzzer,address,undefined -pthread -o $@ $^ $(LIBS)

$(F)/seeds: $(F)/test/fuzz/seeds.o $(FUZZ_OWN_O) $(F)/lib.a
	$(call step,LD)clang-22 -fsanitize=address,undefined -pthread -o $@ $^ $(LIBS)

$(F)/generated/raft_message.pb-c.c: src/mail/raft_message.proto
	@mkdir -p $(@D)
	$(call step,GEN)protoc --c_out=$(@D) --proto_path=src/mail $<

$(F)/generated/raft_message.pb-c.o: $(F)/generated/raft_message.pb-c.c
	$(call step,CC)clang-22 $(FUZZ_FLAGS) -w -MMD -MP -c -o $@ $<

# These files handle very many numbers. Tracing them for the fuzzer would take most of the time and find nothing.
$(addprefix $(F)/src/,base/bytes.o base/buffer.o): private FUZZ_FLAGS += -fno-sanitize=fuzzer-no-link
$(addprefix $(F)/src/data/,snapshot_codec.o keyspace.o journal.o walk.o tidy.o): \
    private FUZZ_FLAGS += -fno-sanitize-coverage=trace-cmp

$(F)/flags: FORCE
	@mkdir -p $(@D); echo '$(FUZZ_FLAGS) $(WARNINGS)' | cmp -s - $@ || echo '$(FUZZ_FLAGS) $(WARNINGS)' > $@

$(F)/%.o: %.c $(F)/flags | $(F)/generated/raft_message.pb-c.c
	$(call compile,clang-22 $(FUZZ_FLAGS) $(WARNINGS))

-include $(shell find $(F) -name '*.d' 2>/dev/null)
