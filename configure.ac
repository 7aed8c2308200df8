AC_PREREQ([2.71])
AC_INIT([vibemq], [0.11.0], [], [vibemq])
AC_CONFIG_SRCDIR([src/daemon/main.c])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
# As options, the definitions would cost libtool a fifth of the time of a build.
AC_CONFIG_HEADERS([config.h])
AC_USE_SYSTEM_EXTENSIONS
AC_SYS_LARGEFILE
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects dist-xz no-dist-gzip -Wall -Wno-portability])
AM_SILENT_RULES([yes])
AC_REQUIRE_AUX_FILE([tap-driver.sh])

AC_PROG_CC
AM_PROG_AR
AC_PROG_AWK
LT_INIT([disable-static])
AC_SEARCH_LIBS([exp], [m])
# musl has neither of these.
AC_CHECK_FUNCS([malloc_trim epoll_pwait2])
PKG_PROG_PKG_CONFIG
PKG_INSTALLDIR

PKG_CHECK_MODULES([GLIB], [glib-2.0 >= 2.68 gio-2.0 gmodule-2.0])
PKG_CHECK_MODULES([YAML], [yaml-0.1])
PKG_CHECK_MODULES([ZSTD], [libzstd])
PKG_CHECK_MODULES([ISAL], [libisal])
PKG_CHECK_MODULES([JSON], [json-glib-1.0])
PKG_CHECK_MODULES([CRYPTO], [libcrypto >= 3.0])
PKG_CHECK_MODULES([SSL], [libssl >= 3.0])
PKG_CHECK_MODULES([CURL], [libcurl >= 7.76])
PKG_CHECK_MODULES([XCRYPT], [libcrypt])
PKG_CHECK_MODULES([ARGON2], [libargon2])
PKG_CHECK_MODULES([CHECK], [check >= 0.15], [have_check=yes], [have_check=no])
AM_CONDITIONAL([HAVE_CHECK], [test "x$have_check" = xyes])

# VMQ_WITH_LIBRARY(NAME, PREFIX, MODULE, LIBRARY, FEATURE): the option --with-NAME, and the conditional HAVE_PREFIX.
AC_DEFUN([VMQ_WITH_LIBRARY], [
AC_ARG_WITH([$1],
	[AS_HELP_STRING([--with-$1],
		[demand $5 of the export plugin; by default it is built if $4 is found])])
AS_IF([test "x$with_$1" != xno], [PKG_CHECK_MODULES([$2], [$3], [with_$1=yes], [
	AS_IF([test "x$with_$1" != x], [AC_MSG_ERROR([--with-$1 needs $4, which pkg-config does not find])])
	AC_MSG_WARN([$4 was not found: the plugin export is built without $5])])])
AM_CONDITIONAL([HAVE_$2], [test "x$with_$1" = xyes])])
VMQ_WITH_LIBRARY([postgresql], [PQ], [libpq >= 12], [libpq 12 or later], [the driver postgresql])
AS_IF([test "x$with_postgresql" != xno], [PKG_CHECK_EXISTS([libpq >= 14], [],
	[AC_MSG_WARN([libpq 14 or later was not found: the plugin auth is built without the source postgresql])])])
VMQ_WITH_LIBRARY([kafka], [KAFKA], [rdkafka >= 2.0], [librdkafka 2.0 or later], [the driver kafka])
VMQ_WITH_LIBRARY([sqlite], [SQLITE], [sqlite3 >= 3.34], [SQLite 3.34 or later], [the option select])

# The Paho client library is used by a test, which is skipped without it.
AC_CHECK_HEADER([MQTTClient.h], [AC_CHECK_LIB([paho-mqtt3c], [MQTTClient_connect5],
	[PAHO_LIBS=-lpaho-mqtt3c])])
AC_SUBST([PAHO_LIBS])
AM_CONDITIONAL([HAVE_PAHO], [test "x$PAHO_LIBS" != x])

AC_ARG_ENABLE([werror],
	[AS_HELP_STRING([--enable-werror], [treat compiler warnings as errors])])
AC_ARG_ENABLE([sanitize],
	[AS_HELP_STRING([--enable-sanitize=KIND],
		[build with sanitizers; KIND is address (which includes undefined) or thread])],
	[], [enable_sanitize=no])
AC_ARG_ENABLE([lto],
	[AS_HELP_STRING([--enable-lto],
		[optimise across files when linking: a faster broker, a slower build])])
AC_ARG_ENABLE([fuzzers],
	[AS_HELP_STRING([--enable-fuzzers],
		[link the fuzz targets with libFuzzer (needs clang); without this they only replay their corpus])])
AM_CONDITIONAL([FUZZERS], [test "x$enable_fuzzers" = xyes])

# VMQ_WITH_SYSTEMD_DIR(NAME, FILE): the option --with-NAME=DIR. Without it, NAME is empty and make
# does not install the file.
AC_DEFUN([VMQ_WITH_SYSTEMD_DIR], [
AC_ARG_WITH([$1],
	[AS_HELP_STRING([--with-$1@<:@=DIR@:>@],
		[install the $2 in DIR, by default the folder that pkg-config names])],
	[], [with_$1=no])
AS_CASE([$with_$1],
	[no], [$1=],
	[yes], [PKG_CHECK_VAR([$1], [systemd], [$1], [],
		[AC_MSG_ERROR([systemd.pc was not found: use --with-$1=DIR])])],
	[$1=$with_$1])
AC_SUBST([$1])])
VMQ_WITH_SYSTEMD_DIR([systemdsystemunitdir], [systemd unit])
VMQ_WITH_SYSTEMD_DIR([sysusersdir], [sysusers.d file, which creates the user vibemq,])
VMQ_WITH_SYSTEMD_DIR([tmpfilesdir], [tmpfiles.d file, which creates /run/vibemq,])

VMQ_CFLAGS='-std=c11 -fvisibility=hidden -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith -Wwrite-strings -Wformat=2 -Wvla -Wno-missing-field-initializers'
AS_IF([test "x$enable_werror" = xyes], [VMQ_CFLAGS="$VMQ_CFLAGS -Werror"])
AS_CASE([$enable_sanitize],
	[address], [SANITIZE='-fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer'],
	[thread], [SANITIZE='-fsanitize=thread -fno-omit-frame-pointer'
		VMQ_CFLAGS="$VMQ_CFLAGS -include \$(top_srcdir)/tests/tsan.h"],
	[no], [SANITIZE=],
	[AC_MSG_ERROR([--enable-sanitize takes address or thread, not $enable_sanitize])])
AS_IF([test "x$enable_fuzzers" = xyes], [SANITIZE="$SANITIZE -fsanitize=fuzzer-no-link"])

# The objects contain machine code, too: the many small test programs are linked without optimising
# them again.
NO_LTO=
AS_IF([test "x$enable_lto" = xyes], [
	VMQ_CFLAGS="$VMQ_CFLAGS -flto=auto -ffat-lto-objects"
	NO_LTO=-fno-lto])
AC_SUBST([NO_LTO])

VMQ_CFLAGS="$VMQ_CFLAGS $SANITIZE"
AC_SUBST([VMQ_CFLAGS])
AC_SUBST([SANITIZE])
AM_CONDITIONAL([SANITIZED], [test "x$SANITIZE" != x])

AC_SUBST([plugindir], ['${libdir}/vibemq'])
AC_SUBST([confdir], ['${sysconfdir}/vibemq'])
AC_SUBST([bashcompletiondir], ['${datadir}/bash-completion/completions'])

AC_CONFIG_FILES([Makefile vibemq.pc])
AC_OUTPUT
