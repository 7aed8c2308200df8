#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# embed.sh FOLDER FILE… - prints page.c, which has these files as they are (page.h)
set -eu

folder=$1
shift
echo '#include "page.h"'
n=0
for file; do
	test -r "$folder/$file"
	n=$((n + 1))
	echo "static const uint8_t file_${n}[] = {"
	od -An -v -tx1 "$folder/$file" | sed 's/ \(..\)/0x\1,/g'
	echo '};'
done
echo 'const PageFile page_files[] = {'
n=0
for file; do
	n=$((n + 1))
	echo "{\"${file##*/}\", {file_$n, sizeof(file_$n)}},"
done
echo '{NULL, {NULL, 0}}};'
