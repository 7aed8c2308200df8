/* SPDX-License-Identifier: Apache-2.0 */
/*
 * generate.h - random passwords for devices
 *
 * Nobody can guess such a password, however fast its hash is. So it gets a single round of the
 * PBKDF2 of mosquitto_passwd(1), which all releases read.
 *
 * Threads: any.
 */
#pragma once

/* Returns 24 letters and digits, which are 142 random bits. Free them with wipe_free(). */
char *generate_password(void);

/* Returns a new hash. It is too weak for any password but one of generate_password(). */
char *generate_hash(const char *password);
