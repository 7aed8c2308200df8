/* SPDX-License-Identifier: Apache-2.0 */
/*
 * map_codec.h - the cluster map as bytes
 *
 *	"VMQM", the format (one byte: 1), fields, a checksum of all that (wire.h)
 *
 * A field is a tag of one byte, a length of two, and a value: a number of up to eight bytes, a name,
 * or more fields. A number that is missing is 0. A later version adds tags. From 128 on they are
 * optional: a node that does not know one passes it on unchanged in each map that it proposes. An
 * unknown tag below 128, an unknown state or another format make the map one of a later version,
 * which is neither used nor changed.
 *
 * Errors are of the domain MAP_ERROR, and their messages name the remedy.
 */
#pragma once

#include "store/map.h"

/* Checks a draft, and sets `encoded`. It fails for all that map_decode() would refuse. */
bool map_seal(Map *draft, GError **error);

Map *map_decode(VmqBytes bytes, GError **error);
