# shellcheck shell=bash
# shellcheck disable=SC2317,SC2329 # `until_true` and a trap call the inner functions.
# A part of check-lab: the user mal tries each bound of docs/reference/upkeep.md that a user can reach, on a controller with
# small limits. Meanwhile the jobs of the user val all finish, with their lines and results.
# The part runs in a subshell, which has a controller, users and a `work` folder of its own.

play_bounds() (
  # shellcheck disable=SC2030,SC2154 # check-lab has the variable, and keeps its value.
  work=$work/bounds
  mkdir -p "$work/one"
  cd "$work" || exit
  processes=() small_disk=false
  leave() {
    kill "${processes[@]}" 2>/dev/null || true
    wait || true
    if $small_disk; then umount --lazy "$work/one"; fi
  }
  trap leave EXIT
  if [ "$(id -u)" = 0 ] && mount -t tmpfs -o size=12m,mode=711 none one 2>/dev/null; then small_disk=true; fi

  cat >controller.toml <<'TOML'
max_upload_bytes = "8MB"
max_user_submission_bytes = "10MB"
max_user_log_bytes = "300kB"
max_user_result_bytes = "2500kB"
max_etcd_bytes = "100kB"
max_queued_jobs = 2
max_user_tokens = 3
max_user_streams = 4
max_user_audit_entries = 20
timing.start_margin = 0.2
TOML
  splay-controller serve --config controller.toml --data data --listen 127.0.0.1:0 >controller.out 2>controller.log &
  processes+=($!)
  until_true 20 "the controller with small limits" grep -qs '^user admin' controller.out
  # shellcheck disable=SC2034 # `log_in` reads both.
  url=$(sed -n 's/^listening on .* reached at \([^,]*\), .*/\1/p' controller.out) \
    fingerprint=$(sed -n 's/^listening on .* sha256 //p' controller.out)
  sed -n 's/^user admin, password \([^ ]*\) .*/\1/p' controller.out | log_in admin
  admin join-tokens add >join-token 2>/dev/null
  splayd run --join @join-token --name one --data-directory one --address 127.0.0.1 --ports 24000-24199 2>one.log &
  processes+=($!)
  for user in mal val; do
    admin users add $user <<<"password-of-$user" >/dev/null 2>&1
    log_in $user <<<"password-of-$user"
  done
  is_online() { admin nodes | grep -q ' online'; }
  until_true 20 "the splayd of the small controller" is_online

  cat >honest.lua <<'LUA'
require "splay.base"
events.run(function()
  for n = 1, 10 do
    print("line " .. n)
    events.sleep(0.2)
  end
  local file = assert(io.open("results/done.txt", "w"))
  file:write(("v"):rep(10000))
  file:close()
end)
LUA
  honest=()
  # One more job of val runs during what follows.
  val_submits() { honest+=("$(as val splay submit honest.lua --detach -n 2 --factor 1)"); }
  mal() { as mal splay "$@"; }
  refused() { # text of the refusal, words of the command
    local text=$1
    shift
    if mal "$@" >refused 2>&1; then fail "splay $* is not refused"; fi
    grep -q "$text" refused || fail "splay $* does not say \"$text\": $(tail -n 3 refused)"
  }
  echo 'print("hi")' >hi.lua

  # Submitted files: jobs that wait keep theirs, and ended ones give them up. Together they have more than the machine's disk.
  val_submits
  input() { head -c "$1" /dev/urandom >input.bin; }
  truncate -s 3G huge.bin
  refused 'largest file is huge.bin' submit hi.lua --file huge.bin
  input 7000000
  waiting=$(mal submit hi.lua --file input.bin --at 2100-01-01 --detach)
  if $small_disk; then refused "no room for the job's files" submit hi.lua --file input.bin --wait --strict; fi
  input 4000000
  refused 'the submissions of mal take' submit hi.lua --file input.bin
  mal kill "$waiting" >/dev/null 2>&1
  for _ in 1 2 3 4; do
    val_submits
    input 3000000
    mal submit hi.lua --file input.bin --wait -q >/dev/null 2>&1 || fail "ended jobs do not give up their files"
  done
  refused 'was deleted' resubmit "$waiting"

  # Records: a long script of churn.
  { echo 'at 0s join 1'; for _ in $(seq 6000); do printf '#%999s\n' ''; done; } >long.churn
  record=$(mal submit hi.lua --churn long.churn --label absent --detach)
  refused 'the submissions of mal take' submit hi.lua --churn long.churn --label absent
  mal delete "$record" >/dev/null
  mal submit hi.lua --churn long.churn --label absent --detach >/dev/null || fail "a deleted job does not make room"

  # Log lines, samples, views, keys and results in one job.
  val_submits
  cat >greedy.lua <<'LUA'
require "splay.base"
local etcd, measure = require "splay.etcd", require "splay.measure"
local function noise(length)
  local letters = {}
  for n = 1, length do letters[n] = string.char(math.random(97, 122)) end
  return table.concat(letters)
end
view = { label = noise(100000) }
events.run(function()
  local store, kept = etcd.new(), 0
  while kept < 50 and store:set("/" .. job.position .. "/" .. kept, noise(10000)).status == 201 do
    kept = kept + 1
  end
  assert(kept < 50, "the keys have no bound")
  for n = 1, 300 do
    print(noise(1000))
    measure("sample", n)
  end
  local file = assert(io.open("results/large", "w"))
  file:write(("m"):rep(1000000))
  file:close()
end)
LUA
  refused '2 result files are missing' submit greedy.lua -n 4 --factor 1 --etcd --wait -q
  grep -q '4 finished' refused || fail "instances at a bound do not finish: $(tail -n 3 refused)"
  greedy=$(mal jobs --last 1 --json | jq -r '.[0].id')
  mal job "$greedy" | grep -q 'the logs of mal have reached' || fail "the bound of logs is not told"
  refused 'is missing: the results of mal take' results "$greedy" -o got
  [ "$(find got -type f -printf '%s\n' | xargs)" = "1000000 1000000" ] || fail "result files are cut"

  # Queued jobs.
  queued=("$(mal submit hi.lua --at 2100-01-01 --detach)" "$(mal submit hi.lua --at 2100-01-01 --detach)")
  refused 'mal has 2 queued jobs' submit hi.lua --at 2100-01-01 --detach
  val_submits
  for id in "${queued[@]}"; do mal kill "$id" >/dev/null 2>&1; done

  # Streams, tokens, logins and the audit log.
  val_submits
  waiting=$(mal submit hi.lua --at 2100-01-01 --detach)
  # The probe takes a stream too, and can cost a follower its place. So each probe adds a follower.
  has_no_stream() {
    [[ $(mal logs "$waiting" 2>&1) == *'mal has 4 open streams'* ]] && return
    XDG_CONFIG_HOME=$work/home-mal splay logs "$waiting" -f >/dev/null 2>&1 &
    processes+=($!)
    return 1
  }
  until_true 20 "the bound of streams" has_no_stream
  as val splay logs "${honest[0]}" >/dev/null || fail "the streams of one user cost another one"
  mal kill "$waiting" >/dev/null 2>&1
  for _ in 1 2 3; do mal tokens add bot >/dev/null 2>&1; done
  refused 'mal has 3 API tokens' tokens add bot
  cp -r home-mal home-early
  for _ in 1 2 3; do log_in mal <<<"password-of-mal"; done
  if as early splay jobs >/dev/null 2>&1; then fail "logins have no bound"; fi
  [ "$(admin audit --last 1000 --json | jq '[.[] | select(.user == "mal")] | length')" = 20 ] || fail "the audit log has no bound"

  val_is_done() { as val splay jobs --json | jq -e 'all(.ended_at != null)' >/dev/null; }
  until_true 30 "the jobs of val" val_is_done
  as val splay jobs --json | jq -e 'all(.finished == 2)' >/dev/null || fail "a job of val has not finished"
  for id in "${honest[@]}"; do
    [ "$(as val splay logs "$id" --kind out | wc -l)" = 20 ] || fail "job $id of val lacks lines"
    as val splay results "$id" -o "$id" 2>/dev/null || fail "job $id of val lacks results"
    [ "$(cat "$id"/*/done.txt | wc -c)" = 20000 ] || fail "job $id of val has cut results"
  done
  $small_disk || echo "NOTICE: the file cache on a small disk is left out: it needs root"
  step "one user has met each bound; ${#honest[@]} jobs of another are complete"
)
