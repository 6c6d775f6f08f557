# install.mk - the part of the Makefile that installs mailraft, and builds the files of a release.

.PHONY: install install-programs install-library install-documents archive deb dist

DEB_PACKAGES  := $(RUN_PACKAGES) build-essential debhelper

TO            = $(DESTDIR)$(PREFIX)
TOOL_PAGES    = tool production install backup-and-restore history locks
DATA_SECTIONS = Taking a backup|Restoring a backup|Undoing a flush|Running a command under a lock
TOOL_SECTIONS = The tool mailraft|The production checklist|Files and options of mailraft init|$(DATA_SECTIONS)
MAN1_SECTIONS = Copy a dataset|Import append-only files|Migrate a running Redis|Options
MAN8_PAGES    = command-line redis-server install upgrading
MAN8_SECTIONS = Command line|Standalone nodes|The directives|Importing Redis data|The systemd service|Stopping and upgrading
MAN5_SECTIONS = Settings|Setting up passwords|Setting up certificates|Renewing certificates|Changing a password
# $(call manual,PAGE,SUMMARY,SOURCES,SECTIONS) makes a man page from these sections of these pages of conf/manual.
manual = awk -f bin/manual.awk -v page=$(1) -v summary='$(2)' -v sections='$(4)' -v version=$(VERSION) \
             -v guide='$(PREFIX)/share/doc/mailraft/conf/manual' $(3:%=conf/manual/%.md) >$(B)/$(1)

# The documents keep their folders, because they link to each other.
TEST_DOCUMENTS = test/*.md test/bench/*.md test/bench/*.svg test/known_faults.tsv
DOCUMENTS = README.md LICENSE src/*.md src/library/examples/* include/mailraft/*.h $(TEST_DOCUMENTS) conf/Dockerfile \
            $$(find conf -path conf/debian -prune -o -regex '.*\.\(md\|json\|png\|svg\|cfg\|ya?ml\|tpl\|txt\)' -print)

# Lua is always linked statically. Its header ends with its licence.
LUA_NOTICE = $(CC) -E -C -P -include lua5.1/lua.h -x c /dev/null | \
             sed -n '/^\* Copyright.*Lua\.org/,/^\*\*\*/{/^\*\*\*/d; s/^\* \?//p}' | grep -A99 Copyright

install-documents:
	for file in $(DOCUMENTS); do install -D -m 644 $$file "$(TO)/share/doc/mailraft/$$file" || exit; done

install-library: library install-documents
	install -D -m 644 -t "$(TO)/include/mailraft" include/mailraft/*.h
	install -D -m 644 -t "$(DESTDIR)$(LIBDIR)" $(B)/lib/libmailraft.a $(B)/lib/$(SONAME)
	ln -sf $(SONAME) "$(DESTDIR)$(LIBDIR)/libmailraft.so"
	sed 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@VERSION@|$(VERSION)|; s|@LIBS@|$(PUBLIC_LIBS)|' \
	    src/library/mailraft.pc.in | install -D -m 644 /dev/stdin "$(DESTDIR)$(LIBDIR)/pkgconfig/mailraft.pc"

install: programs install-programs install-library

# The unit gets the paths of PREFIX, in quotes if they have a space.
install-programs: $(PROGRAMS) install-documents
	install -D -m 755 -t "$(TO)/bin" $(PROGRAMS)
	install -D -m 755 -t "$(TO)/libexec/mailraft" conf/debian/prepare
	sed -E 's#/usr(/(bin|libexec)/[^ ]*)#$(if $(word 2,$(PREFIX)),"$(PREFIX)\1",$(PREFIX)\1)#' conf/debian/mailraft.service | \
	    install -D -m 644 /dev/stdin "$(TO)/lib/systemd/system/mailraft.service"
	$(LUA_NOTICE) >$(B)/LICENSE.lua && install -m 644 $(B)/LICENSE.lua "$(TO)/share/doc/mailraft"
	install -m 755 bin/cluster "$(TO)/bin/mailraft-cluster"
	install -D -m 644 conf/completion.bash "$(TO)/share/bash-completion/completions/mailraftd"
	@$(call manual,mailraftd.8,runs one node of a mailraft cluster,$(MAN8_PAGES),$(MAN8_SECTIONS))
	ln -sf mailraftd "$(TO)/share/bash-completion/completions/mailraft-move"
	ln -sf mailraftd "$(TO)/share/bash-completion/completions/mailraft"
	@$(call manual,mailraft.1,sets up and runs a mailraft cluster,$(TOOL_PAGES),$(TOOL_SECTIONS))
	@$(call manual,mailraft-move.1,copies data between Redis and mailraft,moving-data moving-live,$(MAN1_SECTIONS))
	@$(call manual,mailraft.json.5,the config of mailraftd,settings security,$(MAN5_SECTIONS))
	install -D -m 644 -t "$(TO)/share/man/man1" $(B)/mailraft.1 $(B)/mailraft-move.1
	install -D -m 644 -t "$(TO)/share/man/man8" $(B)/mailraftd.8
	install -D -m 644 -t "$(TO)/share/man/man5" $(B)/mailraft.json.5
	@rm $(B)/mailraft.1 $(B)/mailraft-move.1 $(B)/mailraftd.8 $(B)/mailraft.json.5

# The package is built in a copy of the tree, because Debian's tools need debian/ in the top folder.
DEB_TREE := .build/deb/mailraft
# All files in a package get this time. In a source archive, the Makefile has that of the commit.
SOURCE_DATE_EPOCH ?= $(shell [ -e .git ] && git log -1 --format=%ct || stat -c %Y Makefile)

deb:
	@bin/install-packages $(DEB_PACKAGES)
	rm -rf .build/deb
	mkdir -p $(DEB_TREE)
	cp -r Makefile README.md LICENSE bin conf conf/debian include src $(DEB_TREE)
	cp --parents $(TEST_DOCUMENTS) $(DEB_TREE)
	cat LICENSE $(wildcard /usr/share/doc/liblua5.1-0-dev/copyright) >$(DEB_TREE)/debian/copyright
	sed -i 's/@PACKAGES@/$(addsuffix $(comma),$(RUN_PACKAGES))/' $(DEB_TREE)/debian/control
	printf 'mailraft ($(VERSION)) unstable; urgency=medium\n\n  * Built from the source.\n\n -- %s  %s\n' \
	    "$$(sed -n 's/^Maintainer: //p' conf/debian/control)" "$$(date -uR -d @$(SOURCE_DATE_EPOCH))" \
	    >$(DEB_TREE)/debian/changelog
	cd $(DEB_TREE) && MAKEFLAGS= dpkg-buildpackage --build=binary --no-sign

ARCHITECTURES ?= amd64 arm64

archive:
	for each in $(ARCHITECTURES); do SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) \
	    conf/archive/build mailraft-$(VERSION)-linux-$$each $$each $(LIBRARY_PACKAGES) || exit; done

# All files are built from the source archive. So they hold only what the commit has, and that archive is tested.
DIST_NAME := mailraft-$(VERSION)
DIST_WORK := .build/dist.tmp

dist:
	@[ -e .git ] || { echo 'make dist needs a clone. In a source archive, use make or make deb.' >&2; exit 1; }
	@git diff --quiet HEAD || { echo 'make dist packs the last commit, so first commit your changes.' >&2; exit 1; }
	rm -rf .build/dist $(DIST_WORK)
	mkdir -p $(DIST_WORK)/files
	git -c tar.umask=022 -c core.autocrlf=false archive --prefix=$(DIST_NAME)/ \
	    -o $(DIST_WORK)/files/$(DIST_NAME).tar.gz HEAD
	tar -xpzf $(DIST_WORK)/files/$(DIST_NAME).tar.gz --no-same-owner -C $(DIST_WORK)
	umask 022 && $(MAKE) -C $(DIST_WORK)/$(DIST_NAME) -j1 deb archive
	mv $(DIST_WORK)/$(DIST_NAME)/.build/deb/*deb $(DIST_WORK)/$(DIST_NAME)/.build/archive/*.tar.gz $(DIST_WORK)/files
	cd $(DIST_WORK)/files && LC_ALL=C sh -c 'sha256sum *' >../SHA256SUMS && mv ../SHA256SUMS .
	mv $(DIST_WORK)/files .build/dist
	rm -rf $(DIST_WORK)

help-install:
	@echo 'make install PREFIX=dir   install programs, library and manuals (default: $(PREFIX)). DESTDIR=dir works, too.'
	@echo 'make install-library      install the library, headers and manual. LIBDIR=dir says where the library goes.'
	@echo 'make deb                  install missing packages, and build the Debian packages in .build/deb'
	@echo 'make archive              build the archives for any Linux in .build/archive. ARCHITECTURES=amd64: one.'
	@echo 'make dist                 put the source, the archives, the packages and their checksums into .build/dist'
