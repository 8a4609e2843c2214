#!/usr/bin/env bash
# Usage: prefetch.sh [FOLDER [OPTION...]]
#
# Does pre-fetching shorten a hand-over? This measures prefetch.py on Spark, with subscribers that
# walk through a grid of 16 brokers, and writes FOLDER/figures/delivery.tex and .pdf.
# Radius 0 copies nothing, and is the baseline. `--master none` gives the same rows without Spark.
# SEEDS=200 narrows the intervals.
set -euo pipefail
here=$(dirname "$0")
out=${1:-prefetch.d}
seeds=${SEEDS:-12}
python3 "$here/mobility.py" "$out/walks" --speed 3 --seconds 30 --files "$seeds" # a log a seed
roamcheck sweep --protocol "$here/prefetch.py" --set radius=0,1,2 --mobility "$out/walks" \
  --hop 0.02 --events 20 --loss 20% --reading acknowledged-links=on --seeds "$seeds" \
  --out "$out/sweep.d" "${@:2}"
roamcheck report "$out/sweep.d" --master none --figures "$out/figures"
