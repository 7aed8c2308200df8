# etc: the default configuration, the completion for bash, and files for systemd, which are installed if
# configure knows their folders
dist_bashcompletion_DATA = etc/bash-completion/vibemqctl
nodist_systemdsystemunit_DATA = etc/vibemqd.service
dist_sysusers_DATA = etc/sysusers.d/vibemqd.conf
dist_tmpfiles_DATA = etc/tmpfiles.d/vibemqd.conf
AM_DISTCHECK_CONFIGURE_FLAGS = \
	--with-systemdsystemunitdir='$$dc_install_base/lib/systemd/system' \
	--with-sysusersdir='$$dc_install_base/lib/sysusers.d' \
	--with-tmpfilesdir='$$dc_install_base/lib/tmpfiles.d'

# The configuration belongs to the operator, so it is never replaced, and removed only if it is unchanged.
EXTRA_DIST += etc/vibemqd.yaml
shipped_conf = $(top_srcdir)/etc/vibemqd.yaml
installed_conf = $(DESTDIR)$(confdir)/vibemqd.yaml

installdirs-local:
	$(MKDIR_P) "$(DESTDIR)$(confdir)"

install-data-local: installdirs-local
	@if test ! -e "$(installed_conf)" && test ! -h "$(installed_conf)"; then \
		echo " $(INSTALL_DATA) $(shipped_conf) '$(installed_conf)'"; \
		$(INSTALL_DATA) "$(shipped_conf)" "$(installed_conf)"; \
	elif ! cmp -s "$(shipped_conf)" "$(installed_conf)"; then \
		echo "Keeping $(installed_conf). The default file of this version is $(shipped_conf)."; \
	fi

uninstall-local:
	@if test ! -h "$(installed_conf)" && cmp -s "$(shipped_conf)" "$(installed_conf)"; then \
		echo " rm -f '$(installed_conf)'"; \
		rm -f "$(installed_conf)"; \
	elif test -e "$(installed_conf)"; then \
		echo "Keeping $(installed_conf), which is not the default file of this version."; \
	fi

EXTRA_DIST += etc/vibemqd.service.in
CLEANFILES += etc/vibemqd.service
etc/vibemqd.service: $(top_srcdir)/etc/vibemqd.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && \
	sed -e 's|@sbindir[@]|$(sbindir)|' -e 's|@bindir[@]|$(bindir)|' -e 's|@confdir[@]|$(confdir)|' \
		$(top_srcdir)/etc/vibemqd.service.in > $@.tmp && mv $@.tmp $@
