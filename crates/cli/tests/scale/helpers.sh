# shellcheck shell=bash
# Prepares a shell for a row of table.toml. The current folder is empty, and N is the number of nodes.
set -euo pipefail
export LC_ALL=C

# The usual limit, which is lower than the number of nodes.
ulimit -Sn 1024

export HALF=$((N / 2))
cp "$(dirname "${BASH_SOURCE[0]}")"/programs/* .

# Runs a command that must exit with a status, and keeps what it prints in the files `output` and `errors`.
exits() { # status, command
  local status=0
  "${@:2}" >output 2>errors || status=$?
  if [ $status != "$1" ]; then
    echo "status $status instead of $1: ${*:2}" >&2
    tail -n 12 output errors | cut -c -300 >&2
    exit 1
  fi
}

# Simulates N nodes, or those of the churn trace TRACE, for ten seconds or DURATION. It must exit with 0 or STATUS.
# `results` then links to the run's folder.
sim() { # program, options
  local nodes=(-n "$N")
  if [ -n "${TRACE:-}" ]; then nodes=(--churn "$TRACE"); fi
  exits "${STATUS:-0}" splay sim "$1" "${nodes[@]}" --for "${DURATION:-10s}" "${@:2}"
  ln -sfn "runs/${1%.lua}/latest" results
}

# Prints each line of the last simulation's output after its instance's number, in the order of the instances.
said() {
  sed -n 's/.*"event":"output","instance":\([0-9]*\),.*"line":"\(.*\)"}$/\1 \2/p' results/events.jsonl | sort -s -n -k 1,1
}

# Prints how many instances said each line, as in `1000 alive`.
counted() {
  said | cut -d ' ' -f 2- | sort | uniq -c | sed 's/^ *//'
}

# Runs an awk statement for each node `i` from 1 to `n`. Its neighbours on the ring are `before` and `after`.
each() { # statement
  awk -v n="$N" -v half="$HALF" \
    "BEGIN { for (i = 1; i <= n; i++) { before = (i + n - 2) % n + 1; after = i % n + 1; $1 } }"
}

# Prints `plausible` if the number on standard input is within four standard deviations of a binomial distribution's mean.
binomial() { # trials, probability
  awk -v n="$1" -v p="$2" '{ print ($1 - n * p) ^ 2 <= 16 * n * p * (1 - p) ? "plausible" : $1 " instead of " n * p }'
}

# Prints what the last command's messages contain of an extended regular expression, once for each distinct match.
mentions() { # expression
  grep -h -o -E -e "$1" errors output | sort -u || { tail -n 12 errors | cut -c -300; }
}

# Simulates a run that must violate the check `it`, and prints the instance that is blamed and the reason.
violation() { # program, options
  STATUS=1 sim "$@"
  mentions '\[[0-9]+\]: it: .*|it: no instance.*'
}
