#!/usr/bin/env bash
# Usage: study.sh [FOLDER [OPTION...]]
#
# What do bounded queues that expire cost? This measures expiry.py against the repair on Spark, and
# writes FOLDER/figures/delivery.tex and .pdf. `--master none` gives the same rows without Spark.
set -euo pipefail
out=${1:-expiry.d}
roamcheck sweep --protocol mft-pubsub-r --protocol "$(dirname "$0")/expiry.py" \
  --set cap=1,2,4,8 --set ttl=2,8 --brokers 8 --loss 0 --seeds "${SEEDS:-200}" --out "$out" "${@:2}"
roamcheck report "$out" --master none --figures "$out/figures"
