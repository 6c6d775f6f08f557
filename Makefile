# mailraft - a Raft server in C.
#
#   make            builds bin/mailraftd, bin/mailraft, bin/mailraft-move, bin/mailraft-relay and the library
#   make run        installs missing packages, builds, and starts three nodes on this machine
#   make test       installs missing packages, builds, and runs the quick tests (see test/README.md)
#   make help       lists all other targets
#
# conf/install.mk has the targets that install, and test/tests.mk those that test and measure.
#
# Every target accepts CC=clang-22, SANITIZE=thread or SANITIZE=address,undefined, WERROR=1, and V=1, which shows the
# commands. All products are in .build/<compiler>-<variant>/. Only those of the plain variant are copied to bin/.

VERSION := 1.5.0
PREFIX  ?= /usr/local
LIBDIR  ?= $(PREFIX)/lib
CC      := $(if $(filter default,$(origin CC)),gcc,$(CC))

# A cross compiler knows the tools for its processor.
AR      := $(if $(filter default,$(origin AR)),$(shell $(CC) -print-prog-name=ar 2>/dev/null),$(AR))
LD      := $(if $(filter default,$(origin LD)),$(shell $(CC) -print-prog-name=ld 2>/dev/null),$(LD))
OBJCOPY ?= $(shell $(CC) -print-prog-name=objcopy)

comma    := ,
VARIANT  := $(if $(SANITIZE),$(subst $(comma),-,$(SANITIZE)),plain)
COMPILER := $(notdir $(firstword $(CC)))
B        := .build/$(COMPILER)-$(VARIANT)

WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes
# The reports of a sanitizer need only functions and lines, which -g1 gives in less time. With the checks of the address
# sanitizer, -O2 would take the compiler nearly twice as long.
CFLAGS   ?= $(if $(findstring address,$(SANITIZE)),-O1,-O2) $(if $(SANITIZE),-g1,-g)
# Assertions stay on in releases, so NDEBUG is never defined.
override CFLAGS += -std=c23 -D_GNU_SOURCE -fno-omit-frame-pointer -pthread $(WARNINGS) \
            $(if $(SANITIZE),-fsanitize=$(SANITIZE) -fno-sanitize-recover=all)
# No program names the folder that it was built in, so two builds of the same source are equal. With link-time
# optimisation, gcc does not map that folder everywhere. So the compiler gets a name for it that is always the same.
HERE      := PWD=/proc/self/cwd
NO_FOLDER := -ffile-prefix-map=/proc/self/cwd=.
override CFLAGS += $(NO_FOLDER)
# Not every compiler hardens programs by default.
override CFLAGS += -fPIE -fstack-protector-strong
CPPFLAGS += -Isrc -Iinclude -I$(B)/generated -DMAILRAFT_VERSION='"$(VERSION)"'
LDFLAGS  += -pthread $(if $(SANITIZE),-fsanitize=$(SANITIZE))
# gcc optimises mailraftd as a whole when it links it. The objects also hold plain code, so that tests link quickly.
LTO      ?= $(if $(SANITIZE),,$(filter gcc,$(COMPILER)))
# The targets run, test and check set HASTY, which saves the half minute of that link. They leave the file
# mailraftd.hasty, so that every other target links again.
LINK_LTO := $(if $(HASTY),,$(LTO))
LDFLAGS  += -fno-lto -Wl,--build-id $(NO_FOLDER)
override LDFLAGS += -pie -Wl,-z,relro,-z,now
PIC      := -fPIC -fno-semantic-interposition

# These two need Lua, which is only in the programs that run scripts.
LUA_LIBS := -Wl,--push-state,--as-needed -llua5.1-cjson -llua5.1-bitop -Wl,--pop-state
SIM_LIBS := -ljson-c -lssl -lcrypto -lxxhash -lsodium $(LUA_LIBS) -lmd -lm
LIBS     := -lprotobuf-c -lz $(SIM_LIBS)
# Only mailraftd has an allocator of its own (src/mailraftd/allocator.h).
MALLOC_LIBS := $(if $(SANITIZE),,-ljemalloc)
RAFT_LIBS := -lprotobuf-c -lssl -lcrypto -lxxhash -lsodium

# For conf/archive/build: all libraries but glibc are linked statically.
ifdef STATIC
CPPFLAGS    += -DMAILRAFT_STATIC
LIBS        := -static-libgcc -Wl,-Bstatic $(filter-out -lm,$(LIBS)) -Wl,-Bdynamic -lm
MALLOC_LIBS := -u malloc -l:libjemalloc_pic.a
endif

objects   = $(patsubst %.c,$(B)/%.o,$(1))
c_files   = $(wildcard $(addsuffix /*.c,$(1)) $(addsuffix /*/*.c,$(1)))

# $(call step,WORD) begins the main command of a recipe, and prints the word and the target instead of the command.
# $(Q) begins the other commands. V=1 shows all commands, and make -s shows nothing.
Q        := $(if $(filter 1,$(V)),,@)
SILENT   := $(findstring s,$(firstword -$(MAKEFLAGS)))
step      = $(Q)$(if $(Q),$(if $(SILENT),,printf '  %-4s%s\n' $(1) $(@:$(B)/%=%); ))

# $(call compile,COMPILER AND FLAGS) is the recipe of an object. -Werror changes no code, so it is not among the
# flags that rebuild everything. An object that was made without it has a file *.lax, and WERROR=1 remakes only those.
define compile
@mkdir -p $(@D) && touch $@.lax
$(call step,CC)$(HERE) $(CCACHE) $(1) $(if $(WERROR),-Werror) -frandom-seed=$< -MMD -MP -c -o $@ $<
$(if $(WERROR),@rm $@.lax)
endef

# All code except the programs' main() is in three archives: the Raft half in libmailraft.a, the rest of a node in
# libmailraftd.a, and all else in libtools.a. The linker takes an object from an archive only for functions that are
# still missing. So a program can replace a part of the library by linking its own objects first. For example,
# test/sim/sim_disk.c has all functions of src/base/disk.h, and src/base/disk.c stays out of the simulator.
MAINS    := src/mailraftd/main.c src/tool/main.c src/move/main.c src/relay/main.c
SOURCES  := $(filter-out src/library/examples/%,$(call c_files,src/*))
RAFT_C   := $(call c_files,$(addprefix src/,raft mail storage net base))
TOOLS_C  := $(filter $(patsubst %,src/%/%,tool move relay library),$(SOURCES))
NODE_A   := $(B)/libmailraftd.a $(B)/libmailraft.a
LIBRARY  := $(B)/libtools.a $(NODE_A)
PROTO_O  := $(B)/generated/raft_message.pb-c.o
LUA_O    := $(B)/generated/lua.o
LUA_A    := $(shell $(CC) -print-file-name=liblua5.1.a 2>/dev/null)
PROGRAMS := $(B)/mailraftd $(B)/mailraft $(B)/mailraft-move $(B)/mailraft-relay

# Debian packages for building and running. The archive links each library statically, so its licence must allow that.
LIBRARY_PACKAGES := libjson-c-dev libprotobuf-c-dev libxxhash-dev libsodium-dev liblua5.1-0-dev lua-cjson-dev \
                    libmd-dev lua-bitop-dev libssl-dev zlib1g-dev libjemalloc-dev
RUN_PACKAGES     := $(filter clang-%,$(COMPILER)) binutils libc6-dev protobuf-compiler protobuf-c-compiler \
                    $(LIBRARY_PACKAGES) util-linux

# Targets that install packages run a second make for the rest, because make must not look at other files before the
# packages are installed. The second make uses all cores, unless -j was given.
MAKE_ALL := $(MAKE) --no-print-directory
JOBS      = $(if $(findstring -j,$(MAKEFLAGS)),,-j$(shell nproc))

.DELETE_ON_ERROR:
.PHONY: all programs run library clean help help-build help-install help-tests

all: programs library

# The first build names the missing packages. Other systems have other names, and get the compiler's errors.
ifneq ($(if $(wildcard $(B)/flags),,$(filter all programs install,$(or $(MAKECMDGOALS),all))),)
MISSING := $(shell CC='$(CC)' bin/install-packages --list $(filter-out util-linux,$(RUN_PACKAGES)))
$(if $(MISSING),$(error Packages are missing. If you have them from elsewhere, run `make MISSING=`. \
    Otherwise install them: sudo apt-get install $(MISSING)))
endif

programs: $(PROGRAMS)
ifeq ($(VARIANT),plain)
	@for program in $(notdir $(PROGRAMS)); do \
	    cmp -s $(B)/$$program bin/$$program || install -m 755 $(B)/$$program bin/$$program; done
endif

run:
	@bin/install-packages $(RUN_PACKAGES) redis-tools
	@$(MAKE_ALL) $(JOBS) HASTY=1 programs PROGRAMS='$(B)/mailraftd $(B)/mailraft $(B)/mailraft-relay'
	@MAILRAFTD=$(B)/mailraftd exec bin/cluster --conf conf

$(B)/libmailraft.a: $(call objects,$(RAFT_C)) $(PROTO_O)
$(B)/libmailraftd.a: $(call objects,$(filter-out $(MAINS) $(RAFT_C) $(TOOLS_C),$(SOURCES))) $(LUA_O)
$(B)/libtools.a: $(call objects,$(filter-out $(MAINS),$(TOOLS_C)))
$(LIBRARY):
	@rm -f $@
	$(call step,AR)$(AR) qcsD $@ $^

# The library for users' programs is one object, in which only the public names are global. The static and the shared
# library are both made from it. Its parts are the same objects as mailraftd's, so they are position-independent. The
# names that begin with mailraft__ are those of protobuf-c.
SONAME      := libmailraft.so.0
PUBLIC_O    := $(call objects,$(wildcard src/library/*.c src/config/*.c) src/admin/verdict.c)
PUBLIC_LIBS := -ljson-c $(RAFT_LIBS)
$(PUBLIC_O) $(call objects,$(RAFT_C)) $(PROTO_O): private override CFLAGS += $(PIC)

library: $(B)/lib/libmailraft.a $(B)/lib/$(SONAME)

$(B)/lib/mailraft.o: $(PUBLIC_O) $(B)/libmailraft.a
	@mkdir -p $(@D)
	$(call step,LD)$(LD) -r -o $@ $^
	$(Q)$(OBJCOPY) -R '.gnu.lto_*' -R '.gnu.debuglto_*' --wildcard -G 'mailraft_[a-z]*' -G 'MAILRAFT_*' $@

$(B)/lib/libmailraft.a: $(B)/lib/mailraft.o
	@rm -f $@
	$(call step,AR)$(AR) qcsD $@ $^

# The library stays loaded after dlclose(), because a thread that waits for a name server may outlive its node.
$(B)/lib/$(SONAME): $(B)/lib/mailraft.o src/library/exports.map
	$(call step,LD)$(CC) $(filter-out -pie,$(LDFLAGS)) -shared \
	    -Wl,-soname,$(SONAME),--version-script,src/library/exports.map,-z,nodelete \
	    $(if $(SANITIZE),,-Wl$(comma)--no-undefined) -o $@ $< $(PUBLIC_LIBS)

# A node's threads have stacks of 256 KiB (base/thread.c). The tool and the mover run on their main threads.
$(B)/src/%.o: private override CFLAGS += $(if $(filter %/move %/tool %/undo,$(@D)),,-Wframe-larger-than=131072) \
                                         $(if $(LTO),-flto -ffat-lto-objects)
$(B)/mailraftd: $(B)/src/mailraftd/main.o $(if $(STATIC),$(B)/conf/archive/no_unwinder.o) $(NODE_A)
	@touch $@.hasty
	$(call step,LD)$(HERE) $(CC) $(if $(LINK_LTO),$(filter-out -fno-lto,$(LDFLAGS)) -flto=auto,$(LDFLAGS)) \
	    -Wframe-larger-than=131072 -Wl,--wrap=__assert_fail -o $@ $(filter-out FORCE,$^) $(MALLOC_LIBS) $(LIBS)
	$(if $(HASTY),,@rm $@.hasty)
$(if $(HASTY),,$(basename $(wildcard $(B)/mailraftd.hasty))): FORCE

$(B)/mailraft: $(B)/src/tool/main.o $(LIBRARY)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/mailraft-move: $(B)/src/move/main.o $(LIBRARY)
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/mailraft-relay: $(call objects,$(call c_files,src/relay)) $(B)/libmailraft.a
	$(call step,LD)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(B)/generated/raft_message.pb-c.c: src/mail/raft_message.proto
	@mkdir -p $(@D)
	$(call step,GEN)protoc --c_out=$(@D) --proto_path=src/mail $<

# Generated code is compiled without warnings.
$(PROTO_O): $(B)/generated/raft_message.pb-c.c $(B)/flags
	$(call step,CC)$(HERE) $(CC) $(CPPFLAGS) $(CFLAGS) -w -MMD -MP -c -o $@ $<

# Debian's Lua, as one object with the libraries that scripts get. Its calls of two functions lead to
# src/lua/interning.h. Its code has a section of its own, by which src/lua/ticker.c recognizes it.
$(LUA_O): $(LUA_A)
	@mkdir -p $(@D)
	$(call step,LD)$(LD) -r -o $@ $(addprefix -u luaopen_,base string table math) \
	    --wrap=luaS_newlstr --wrap=luaS_resize $<
	$(Q)$(OBJCOPY) --rename-section .text=lua_code $@

# ccache 4.7 would miss changes in the files that #embed includes.
%/src/admin/status_page.o: private override CCACHE :=

$(call objects,$(wildcard src/mail/*.c)): | $(B)/generated/raft_message.pb-c.c

# This file changes when the compiler or its flags change. Then everything is built again.
FLAGS = $(CC) $(shell $(CC) -dumpversion) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) $(LTO) $(PIC)
$(B)/flags: FORCE
	@printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | $(CC) -E -x c - >/dev/null 2>&1 || \
	    { echo 'mailraft needs GCC 16 or Clang 22, but $(CC) is older or missing. Choose a compiler with CC=, for example' \
	           '`make run CC=clang-22`.' >&2; exit 1; }
	@mkdir -p $(@D); echo '$(FLAGS)' | cmp -s - $@ || echo '$(FLAGS)' > $@
FORCE:

$(B)/%.o: %.c $(B)/flags
	$(call compile,$(CC) $(CPPFLAGS) $(CFLAGS) -Itest)

$(if $(WERROR),$(basename $(shell find $(B) .build/fuzz -name '*.o.lax' 2>/dev/null))): FORCE

-include $(shell find $(B) -name '*.d' 2>/dev/null)

clean:
	rm -rf .build $(addprefix bin/,$(notdir $(PROGRAMS)))

help: help-install help-tests
	@echo
	@echo 'Every target accepts CC=clang-22, SANITIZE=thread or SANITIZE=address,undefined, and WERROR=1.'
	@echo 'V=1 shows the commands of the build.'

help-install: help-build
help-tests: help-install
help-build:
	@echo 'make                      build mailraftd, mailraft, mailraft-move and mailraft-relay in bin/, and the library'
	@echo 'make run                  install missing packages, build, and start three nodes on this machine'
	@echo 'make clean                remove everything that was built'

# A copy of the tree may lack these two.
-include conf/install.mk test/tests.mk
