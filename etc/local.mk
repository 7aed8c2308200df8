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

# A first installation also turns the plugin persist on. Its default folder is the one that the unit makes. Without
# the unit, the data belongs below localstatedir.
installed_conf_d = $(DESTDIR)$(confdir)/conf.d
data_folder = $(localstatedir)/lib/vibemq
has_default_data_folder = { test -n "$(systemdsystemunitdir)" || test "$(data_folder)" = /var/lib/vibemq; }
print_persist_conf = { cat "$(top_srcdir)/contrib/debian/persist.yaml" && \
	{ $(has_default_data_folder) || echo '    path: "$(data_folder)"'; }; }

installdirs-local:
	$(MKDIR_P) "$(DESTDIR)$(confdir)"

install-data-local: installdirs-local
	@if test ! -e "$(installed_conf)" && test ! -h "$(installed_conf)"; then \
		echo " $(INSTALL_DATA) $(shipped_conf) '$(installed_conf)'"; \
		$(INSTALL_DATA) "$(shipped_conf)" "$(installed_conf)" || exit; \
		if test ! -h "$(installed_conf_d)" && test -z "$$(ls -A "$(installed_conf_d)" 2>/dev/null)"; then \
			echo " creating '$(installed_conf_d)/persist.yaml'"; \
			umask 022 && $(MKDIR_P) "$(installed_conf_d)" && \
			$(print_persist_conf) >"$(installed_conf_d)/persist.yaml" && \
			{ $(has_default_data_folder) || $(MKDIR_P) "$(DESTDIR)$(localstatedir)/lib"; }; \
		fi; \
	elif ! cmp -s "$(shipped_conf)" "$(installed_conf)"; then \
		echo "Keeping $(installed_conf). The default file of this version is $(shipped_conf)."; \
	fi

# persist.yaml goes only with the whole configuration, because only then would the next installation bring it back.
uninstall-local:
	@if test ! -h "$(installed_conf)" && cmp -s "$(shipped_conf)" "$(installed_conf)"; then \
		echo " rm -f '$(installed_conf)'"; \
		rm -f "$(installed_conf)"; \
		if test ! -h "$(installed_conf_d)" && test "$$(ls -A "$(installed_conf_d)" 2>/dev/null)" = persist.yaml && \
		   $(print_persist_conf) | cmp -s - "$(installed_conf_d)/persist.yaml"; then \
			echo " rm -r '$(installed_conf_d)'"; \
			rm -r "$(installed_conf_d)"; \
		fi; \
	elif test -e "$(installed_conf)"; then \
		echo "Keeping $(installed_conf), which is not the default file of this version."; \
	fi

EXTRA_DIST += etc/vibemqd.service.in
CLEANFILES += etc/vibemqd.service
etc/vibemqd.service: $(top_srcdir)/etc/vibemqd.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && \
	sed -e 's|@sbindir[@]|$(sbindir)|' -e 's|@bindir[@]|$(bindir)|' -e 's|@confdir[@]|$(confdir)|' \
		$(top_srcdir)/etc/vibemqd.service.in > $@.tmp && mv $@.tmp $@
