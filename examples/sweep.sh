#!/usr/bin/env bash
# Usage: sweep.sh [PROTOCOL [FOLDER]]
#
# A study on Spark, to copy and change. It compares a protocol with the published one: in
# enumerated scenarios, under loss, and in random networks of up to 32 brokers. PROTOCOL is a name,
# or the file of a variant. The results go into FOLDER, which must be new. It needs the extra `spark`.
set -euo pipefail
protocol=${1:-mft-pubsub-r}
out=${2:-study}
if [[ -e $out ]]; then
  echo "$out exists already; name a new folder: $0 '$protocol' FOLDER" >&2
  exit 2
fi
mkdir -p "$out"

# Prints a command, and runs it.
run() {
  echo "\$ roamcheck $*" >&2
  roamcheck "$@"
}

# Runs a command that may find violations, which give the exit code 1.
run_failing() {
  run "$@" || [[ $? == 1 ]]
}

# Usage: unpromised NAME RADIO SCENARIOS... Checks folders of scenarios with both protocols, and
# prints the first table of the report.
unpromised() {
  local name=$out/$1 radio=$2
  local report=(report "$name" --master none --html "$name.html")
  shift 2
  run_failing sweep "$@" --radio "$radio" --protocol mft-pubsub --protocol "$protocol" \
    --max-states 2000 --strategy hypothesis --seeds 3 --examples 10 --out "$name" --json "$name.json"
  # The exit code of a violation can hide a job that failed, which the totals list.
  if grep -q '"error": "' "$name.json"; then
    echo 'Some jobs failed; see the errors above.' >&2
    exit 2
  fi
  # A report runs a variant's code to draw its traces, and only if it is named.
  [[ $protocol != *.py* ]] || report+=(--model "$protocol")
  run_failing "${report[@]}" > "$name.txt"
  sed '/^$/q' "$name.txt"
}

echo '# 1 of 4: Z3 enumerates scenarios of three brokers, and of overlapping filters'
three_brokers=(--enumerate --brokers 3 --unordered
  --where 'subscriber at a leaf' --where 'publisher and subscriber at different brokers')
run scenarios "${three_brokers[@]}" --moves 1-2 \
  --kinds client-move,link-down,migrate,merge,crash-durable \
  --where 'one move or two migrations or (one partition and one merge)' --out "$out/scenarios"
run scenarios "${three_brokers[@]}" --kinds crash-volatile --out "$out/crashes"
run scenarios --enumerate --brokers 2 --kinds client-move --unordered \
  --filters 2 --overlapping-filters --where 'an event matches' \
  --where 'subscriber at a leaf and publisher at the leader' --out "$out/filters"

# These are swept apart, since their many failures would bury a regression.
echo $'\n# 2 of 4: Spark checks what the papers do not promise: a silent loss, and a crash that erases state'
unpromised silent-loss silent:1 "$out/scenarios" "$out/filters"
unpromised erased-state reliable "$out/crashes"

echo $'\n# 3 of 4: Spark measures delivery among eight brokers that lose messages'
workload=(--brokers 8 --loss 0,5%,10%,20% --seeds 50)
[[ $protocol != simple-routing ]] || workload+=(--moves 0) # it supports no move
# A handler that raises fails the measurement. The study goes on, since the comparison explains why.
is_measured=true
run sweep "${workload[@]}" --protocol mft-pubsub --protocol "$protocol" \
  --radio detected --radio silent --out "$out/loss" || is_measured=false
run report "$out/loss" --master none --figures "$out" --html "$out/loss.html" > "$out/loss.txt" ||
  is_measured=false

echo $'\n# 4 of 4: Spark compares the protocols in the promised scenarios, and in random networks of up to 32 brokers'
run_failing compare "$protocol" --base mft-pubsub \
  --scenarios "$out/scenarios" --scenarios "$out/filters" --scenarios bundled \
  --brokers 2-32 --seeds 1000 --master 'local[*]' --out "$out/comparison"

echo "Not promised:     $out/silent-loss.html, $out/erased-state.html"
if ! $is_measured; then
  echo 'The measurement of delivery failed; see step 3 above.' >&2
  exit 2
fi
echo "Delivery by loss: $out/loss.txt, $out/loss.html"
