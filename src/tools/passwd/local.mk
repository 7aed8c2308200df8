# src/tools/passwd: the program vibemq-passwd; it shares SCRAM and SASLprep with the auth plugin, which reads the file
bin_PROGRAMS += vibemq-passwd
vibemq_passwd_SOURCES = \
	src/tools/passwd/main.c src/tools/passwd/prompt.c src/tools/passwd/prompt.h \
	src/tools/passwd/userfile.c src/tools/passwd/userfile.h
vibemq_passwd_CFLAGS = $(AM_CFLAGS) $(XCRYPT_CFLAGS) -I$(top_srcdir)/plugins/auth
vibemq_passwd_LDADD = libauth.la libtext.la $(GLIB_LIBS) $(ARGON2_LIBS) $(CRYPTO_LIBS) $(XCRYPT_LIBS)
