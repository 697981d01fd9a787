# shellcheck shell=bash disable=SC2154 # scripts/suites/lab/check sources this file, and sets `work`.
# Five troubles at once, each on a testbed of its own: a leader that stops inside a transaction of PostgreSQL, a cut of a
# controller's network, a splayd that is silent until it counts as lost, a slow link that one user fills with files, and one with lines.
# Jobs lose no instance and no line. Each testbed has a network namespace, which needs root.

play_outage() {
  unshare --net true 2>/dev/null || { "$root/scripts/steps/skip" "the outages are left out: they need root"; return; }
  local part parts=() status=0
  for part in stop_leader cut_network stop_splayd fill_link flood_log; do
    mkdir "$work/$part"
    (
      cd "$work/$part" || exit
      trap outage_clean_up EXIT
      outage_make_network
      "outage_$part"
    ) &
    parts+=($!)
  done
  for part in "${parts[@]}"; do wait "$part" || status=$?; done
  [ $status = 0 ] || fail "an outage has cost something"
}

outage_clean_up() {
  # shellcheck disable=SC2046 # One word for each process.
  { kill $(jobs -p); kill -CONT $(jobs -p); wait; } 2>/dev/null || true
  [ -z "${outage_database:-}" ] || rm -rf "$outage_database"
}

# Sets `inside`: the words that run a command in a new network namespace. A process keeps the namespace until the clean-up.
outage_make_network() {
  unshare --net sh -c 'ip link set lo up && touch network && exec sleep 600' &
  inside=(nsenter --net="/proc/$!/ns/net")
  until_true 10 "a network namespace" test -e network
}

outage_splay() { XDG_CONFIG_HOME=$PWD/home-${outage_user:-admin} "${inside[@]}" splay "$@"; }

outage_serve() { # name
  "${inside[@]}" splay-controller serve --config controller.toml --data "$1" >"$1.out" 2>"$1.log" &
  until_true 20 "the controller $1" grep -qs '^listening' "$1.out"
}

outage_url() { sed -n 's/^listening on .* reached at \([^,]*\), .*/\1/p' "$1.out"; }

outage_log_in() { # controller; the password is on the standard input
  outage_splay login "$(outage_url "$1")" -u "${outage_user:-admin}" \
    --fingerprint "$(sed -n 's/.* sha256 \([0-9a-f]*\).*/\1/p' "$1.out")" --password-stdin >/dev/null 2>&1
}

# Starts two splayds, and a job that writes a line a second on each. Sets `job`, and `splayd` to the process of one.
outage_start_job() { # controller that the splayds use, controller that made the password, lines
  local number
  sed -n 's/^user admin, password \([^ ]*\) .*/\1/p' "$2.out" | outage_log_in "$1"
  "${inside[@]}" splay-controller token create --config controller.toml --data "$1" --uses 2 >join.txt
  for number in 1 2; do
    "${inside[@]}" splayd run --join @join.txt --name "far-$number" --data-directory "far-$number" --address 127.0.0.1 \
      --ports "2${number}000-2${number}099" 2>"far-$number.log" &
  done
  splayd=$!
  until_true 20 "two splayds" outage_has nodes '[.[] | select(.state == "online")] | length == 2'
  echo "require 'splay.base' events.run(function() for n = 1, $3 do print(n) events.sleep(1) end end)" >count.lua
  job=$(outage_splay submit count.lua -n 2 --factor 1 --detach)
  until_true 20 "the job before the outage" outage_has jobs '.[0].running == 2'
}

outage_has() { outage_splay "$1" --json 2>/dev/null | jq -e "$2" >/dev/null; } # list, condition

outage_check_job() { # lines of each instance
  until_true 40 "the job after the outage" outage_has jobs 'length == 1 and .[0].ended_at != null'
  outage_has jobs '.[0].finished == 2' || fail "instances are lost in an outage"
  [ "$(outage_splay logs "$job" --kind out | wc -l)" = $((2 * $1)) ] || fail "lines are lost in an outage"
}

outage_sql() { "${inside[@]}" psql --no-psqlrc --tuples-only postgres://splay@127.0.0.1:5432/postgres --command "$1" 2>/dev/null; }
outage_finds() { [ -n "$(outage_sql "$1")" ]; }

# Starts PostgreSQL, and PgBouncer before it. Sets `port`.
outage_start_database() { # folder of the server's programs
  local as_postgres=("${inside[@]}" setpriv --reuid=postgres --regid=postgres --clear-groups)
  outage_database=$(mktemp -d)
  chown postgres "$outage_database"
  "${as_postgres[@]}" "$1/initdb" -A trust -U splay --no-sync -D "$outage_database/data" >/dev/null 2>&1
  port=5432
  "${as_postgres[@]}" "$1/postgres" -D "$outage_database/data" -p "$port" -k '' -h 127.0.0.1 -F 2>postgres.log &
  until_true 20 "PostgreSQL" outage_finds 'SELECT 1'
  command -v pgbouncer >/dev/null || { "$root/scripts/steps/skip" "the pooler is left out: it needs pgbouncer"; return; }
  echo '"splay" ""' >"$outage_database/users"
  printf '%s\n' '[databases]' "postgres = host=127.0.0.1 port=$port" '[pgbouncer]' 'listen_addr = 127.0.0.1' \
    'listen_port = 6432' 'unix_socket_dir =' 'auth_type = trust' "auth_file = $outage_database/users" \
    >"$outage_database/pgbouncer.ini"
  "${as_postgres[@]}" pgbouncer "$outage_database/pgbouncer.ini" 2>pgbouncer.log &
  until_true 20 "PgBouncer" grep -qs 'process up' pgbouncer.log
  port=6432
}

outage_stop_leader() {
  local servers=(/usr/lib/postgresql/*/bin) port leader stopped took
  [ -x "${servers[-1]}/initdb" ] || { "$root/scripts/steps/skip" "the takeover is left out: it needs PostgreSQL"; return; }
  outage_start_database "${servers[-1]}"
  printf '%s\n' "database = 'postgres://splay@127.0.0.1:$port/postgres'" 'listen = "127.0.0.1:0"' \
    'status_seconds = 1' 'silence_seconds = 4' >controller.toml
  outage_serve first
  leader=$!
  mkdir second
  cp -r first/tls second
  outage_serve second
  outage_start_job second first 15
  # A lock on the table of log lines holds the leader inside its next transaction.
  outage_sql 'BEGIN; LOCK TABLE logs; SELECT pg_sleep(4); COMMIT' >/dev/null &
  until_true 4 "a transaction of the leader" outage_finds "SELECT 1 FROM pg_locks WHERE NOT granted AND mode = 'RowExclusiveLock'"
  kill -STOP $leader
  stopped=$SECONDS
  until_true 15 "the takeover" grep -q 'takes over' second.log
  took=$((SECONDS - stopped))
  grep -q 'no heartbeat' second.log || fail "the standby does not say what it waits for"
  kill -CONT $leader
  if wait $leader; then fail "the old leader does not report that it has lost the lead"; fi
  outage_check_job 15
  step "a leader was stopped inside a transaction; the standby took over after $took s"
}

# Starts a job on a testbed that gives up a silent splayd after 5 s.
outage_start_impatient_testbed() {
  printf '%s\n' 'listen = "127.0.0.1:0"' 'status_seconds = 1' 'silence_seconds = 3' '[timing]' 'offline_grace = 2' >controller.toml
  outage_serve alone
  outage_start_job alone alone 18
}

outage_cut_network() {
  outage_start_impatient_testbed
  "${inside[@]}" ip link set lo down
  sleep 9
  "${inside[@]}" ip link set lo up
  outage_check_job 18
  outage_splay job "$job" | grep 'the controller reaches 0 of 2 splayds' >/dev/null || fail "the history lacks the cut"
  step "the controller's network was cut for longer than the grace time, and its job went on"
}

outage_stop_splayd() {
  outage_start_impatient_testbed
  kill -STOP "$splayd"
  until_true 15 "the loss of a splayd" outage_has jobs '.[0].failed == 1'
  kill -CONT "$splayd"
  outage_check_job 18
  outage_splay job "$job" | grep 'the job takes back 1 instance' >/dev/null || fail "the history lacks the return"
  step "a splayd counted as lost, and its instance was taken back"
}

outage_start_shared_testbed() {
  printf '%s\n' 'listen = "127.0.0.1:0"' 'timing.deploy = 8' 'timing.start_margin = 0.2' >controller.toml
  outage_serve alone
  outage_start_job alone alone 3
  outage_splay users add val <<<password-of-val >/dev/null 2>&1
  outage_user=val outage_log_in alone <<<password-of-val
  echo 'local file = io.open("results/a", "w") for _ = 1, arg[1] do file:write(("x"):rep(1e5)) end file:close()' >write.lua
}

outage_slow_down_link() { # rate
  "${inside[@]}" ip link set lo mtu 1500
  "${inside[@]}" tc qdisc replace dev lo root tbf rate "$1" burst 64k latency 20ms
}

outage_has_large() { outage_has jobs ".[] | select(.id == \"$large\") | $1"; }

outage_overtakes() { # condition on the large job
  echo "-- not in the cache" >>write.lua
  outage_user=val outage_splay submit write.lua --splayd far-2 --wait -q -- 1 2>small.log && outage_has_large "$1"
}

# Each of the two large transfers takes 12 s, which is longer than `timing.deploy`.
outage_fill_link() {
  local large
  outage_start_shared_testbed
  head -c 60000000 /dev/urandom >input.bin
  kill -STOP "$splayd"
  large=$(outage_splay submit write.lua -n 6 --splayd far-2 --file input.bin --detach -- 100)
  outage_slow_down_link 40mbit
  kill -CONT "$splayd"
  outage_overtakes '.state == "deploying"' || fail "a job waits for the input of another user: $(cat small.log)"
  until_true 60 "the job with a large input" outage_has_large '.finished > 0'
  outage_overtakes '.ended_at == null' || fail "a job waits for the results of another user: $(cat small.log)"
  "${inside[@]}" tc qdisc del dev lo root
  until_true 60 "the large results" outage_has_large '.state == "ended"'
  outage_splay results "$large" -o got 2>/dev/null && [ "$(cat got/*/a | wc -c)" = 60000000 ] || fail "large results are cut"
  step "small jobs overtook the input and the results of another user on a slow link"
}

# The compressed lines have 50 MB, and take 20 s.
outage_flood_log() {
  local large
  outage_start_shared_testbed
  cat >flood.lua <<'LUA'
require "splay.base"
local letters = {}
for i = 1, 40000 do letters[i] = string.char(math.random(33, 126)) end
local first, second = table.concat(letters), table.concat(letters):reverse()
events.run(function() for _ = 1, 100 do print(first) print(second) events.yield() end end)
LUA
  # A busy machine compresses slowly, and a faster link would leave no backlog.
  outage_slow_down_link 4mbit
  large=$(outage_splay submit flood.lua -n 8 --splayd far-2 --detach)
  until_true 60 "the job with a large log" outage_has_large '.finished == 8'
  outage_slow_down_link 20mbit
  outage_overtakes '.ended_at == null' || fail "a job waits for the log of another user: $(cat small.log)"
  "${inside[@]}" tc qdisc del dev lo root
  until_true 60 "the large log" outage_has_large '.state == "ended"'
  [ "$(outage_splay logs "$large" --kind out | wc -l)" = 1600 ] || fail "a large log is cut"
  step "a small job overtook the log of another user on a slow link"
}
