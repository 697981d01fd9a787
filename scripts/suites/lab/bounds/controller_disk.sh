# shellcheck shell=bash disable=SC2154,SC2034 # bounds.sh has the variables.
# Attempts at the rows of the table "Controller disk space".

make_input() { head -c "$1" /dev/urandom >input.bin; } # bytes

# Another program takes the controller's disk, up to this much beyond `min_free_disk_bytes`. The controller looks once a second.
leave_room() { # KiB
  rm -f data/filler
  fallocate --length $(($(df --output=avail -B1 data | tail -n 1) - (8192 + $1) * 1024)) data/filler
  sleep 1.2
}

# Jobs keep their files until they are deleted.
try_submitted_files() {
  local waiting
  truncate -s 3G huge.bin
  refused 'largest file is huge.bin' submit hi.lua --file huge.bin
  make_input 7000000
  waiting=$(mal_submits hi.lua --file input.bin --at 2100-01-01)
  make_input 4000000
  refused 'the submissions of mal take' submit hi.lua --file input.bin
  mal_kills "$waiting"
  refused 'splay delete JOB' submit hi.lua --file input.bin
  mal delete "$waiting" >/dev/null
  mal_kills "$(mal_submits hi.lua --file input.bin --at 2100-01-01)"
  refused 'was deleted' resubmit "$waiting"
}

try_job_records__including_churn_and_topology() {
  # The script counts twice: in the job's record, and as a file for the splayds.
  { echo 'at 0s join 1'; printf '#%999s\n' $(seq 4000); } >long.churn
  id=$(mal submit hi.lua --churn long.churn --label absent --detach)
  refused 'the submissions of mal take' submit hi.lua --churn long.churn --label absent
  mal delete "$id" >/dev/null
  id=$(mal submit hi.lua --churn long.churn --label absent --detach) || fail "a deleted job does not make room"
  mal delete "$id" >/dev/null
}

mal_uploads() { # options of curl
  mal_curl /jobs -F 'job={"app":"hi.lua","submission":{"filters":{"labels":["absent"]}}}' -F file=@hi.lua -F file=@input.bin "$@"
}

# The requests end at times before, while and after the controller stores their files. They have twice the user's quota.
try_interrupted_uploads() {
  local before milliseconds
  before=$(du --summarize --bytes data | cut -f 1)
  for milliseconds in $(seq 20 20 400); do
    make_input 1000000
    mal_uploads --max-time "${milliseconds}e-3" >/dev/null || true
  done
  (($(du --summarize --bytes data | cut -f 1) - before < 10000000)) || fail "cut requests take more than the quota"
}

# Each instance fails with a long text, unless a busy machine lets it leave first. So the trace goes on until the history is full.
try_job_history() {
  has_small_disks || return 0
  leave_room 2048
  for _ in $(seq 12); do seq -s ' ' 0 0.1 60; done >failing.trace
  id=$(mal_submits greedy.lua --churn failing.trace -- history)
  until_true 60 "the bound of the history" says 'the history is full' mal job "$id"
  mal_kills "$id"
  until_true 30 "the end of mal's job" job_has "$id" '.ended_at != null'
  mal delete "$id" >/dev/null
  rm data/filler
}

# Three jobs fill their histories at once. Together they get half of the room.
try_history_and_view_growth_after_submission() {
  local failing=() free_pages
  has_small_disks || return 0
  for _ in $(seq 4); do seq -s ' ' 0 0.1 60; done >failing.trace
  # Submissions can remove old records. So the room is measured after them, and before their jobs start.
  kill -STOP "${splayd_pid[two]}"
  for _ in 1 2 3; do failing+=("$(mal submit greedy.lua --detach --splayd two --churn failing.trace -- history)"); done
  until_true 20 "a checkpoint" test ! -s data/controller.db-wal
  leave_room 2048
  # Free pages count as room too. SQLite's header has their number at byte 36.
  free_pages=$(od --endian=big -An -tu4 -j36 -N4 data/controller.db)
  kill -CONT "${splayd_pid[two]}"
  for id in "${failing[@]}"; do until_true 60 "the bound of the histories" says 'the history is full' mal job "$id"; done
  mal_kills "${failing[@]}"
  for id in "${failing[@]}"; do mal_curl "/jobs/$id/events"; done >histories
  (($(wc -c <histories) < (2 * 2 ** 20 + 4096 * free_pages) / 2)) || fail "the histories of a user have $(wc -c <histories) bytes, with $free_pages free pages"
  for id in "${failing[@]}"; do mal delete "$id" >/dev/null; done
  rm data/filler
}

try_logs__including_samples() {
  mal_runs logs -n 2
  must_say 'logs have reached .max_user_log_bytes' mal job "$id"
  mal delete "$id" >/dev/null
}

try_result_files() {
  mal_runs results -n 3
  refused 'is missing: the results of mal take' results "$id" -o got
  [ "$(find got -type f -printf '%s\n' | xargs)" = "1000000 1000000" ] || fail "result files are cut"
}

try_number_of_result_files() {
  has_small_disks || return 0
  leave_room 2048
  mal_runs names -n 2
  refused 'mal has [0-9]* result files' results "$id"
  mal delete "$id" >/dev/null
  rm data/filler
}

try_keys_per_job() {
  mal_runs keys --etcd
  must_say ' [1-9] keys$' mal logs "$id"
}

# Each store stays below `max_etcd_bytes`, but its changes take up to 1 MiB of the database.
try_keys_per_user() {
  local filled=()
  until ((${#filled[@]} > 0)) && says 'no space' mal logs "$id"; do
    ((${#filled[@]} < 7)) || fail "the keys of a user have no bound"
    mal_runs changes --etcd
    filled+=("$id")
  done
  as val splay submit greedy.lua --etcd --wait -- changes >changed 2>&1
  must_say ' 90 changes$' cat changed
  for id in "${filled[@]}"; do mal delete "$id" >/dev/null; done
}

try_counters() {
  mal_runs kinds -n 4
  mal_curl "/jobs/$id/counters" >counters.json
  job_has "$id" "$(jq length counters.json) as \$rows | \$rows > 0 and \$rows < .ended_at - .started_at + 2" ||
    fail "a job has more than a row of counters a second"
}

try_views() {
  mal_runs view -n 2
  must_say 'view.links' mal logs "$id"
  (($(mal_curl "/jobs/$id/overlay" | wc -c) < 2 * 32768)) || fail "views have no bound"
}

try_message_kinds() {
  mal_runs kinds -n 8
  job_has "$id" '.messages | length <= 257 and has("(unknown)")' || fail "kinds of messages have no bound"
}

# The controller cleans up at its start.
try_logs_and_results_from_finished_jobs() {
  local first
  first=$(mal_submits hi.lua)
  until_true 20 "the first job" job_has "$first" '.ended_at != null'
  : >input.bin
  for _ in $(seq 71); do mal_uploads --fail >/dev/null; done
  sleep 1 # Retention counts the jobs that have left memory.
  bounds_restart
  until_true 20 "the removal of mal's oldest job" job_has "$first" '.removed_at != null'
}

try_API_tokens_and_logins() {
  for _ in 1 2; do mal tokens add bot >/dev/null 2>&1; done
  refused 'mal has 3 API tokens' tokens add bot
  cp -r home-mal home-early
  for _ in 1 2 3; do log_in mal <<<"password-of-mal"; done
  if as early splay jobs >/dev/null 2>&1; then fail "logins have no bound"; fi
}

try_audit_log() {
  : >input.bin
  for _ in $(seq 21); do mal_uploads --fail >/dev/null; done
  admin audit --last 1000 --json | jq -e 'map(.user) | (indices("mal") | length == 20) and index("val") != null' >/dev/null ||
    fail "the audit log has no bound for each user"
}

# Only administrators and machines make these grow.
try_machine_state_changes() { refused 'only an admin' node one --drain; }
try_join_tokens() { refused 'only an admin' join-tokens add; }
try_native_libraries() { refused 'only an admin' libs add "$(type -P true)" --name mine; }
try_users__their_limits_and_the_blacklist() {
  refused 'only an admin' users add sybil <<<"password-of-sybil"
  refused 'only an admin' users limit val --seats 1
  refused 'only an admin' blacklist add 127.0.0.1
}

try_machines() {
  timeout 20 splayd run --join @join-token --data-directory three 2>three.log && fail "a used-up token adds a machine"
  must_say 'token' cat three.log
  online 2 || fail "a used-up token adds a machine"
}

# The user writes more than the disk has.
try_SQLite_write_ahead_log() {
  for _ in $(seq 10); do
    make_input 7000000
    mal_uploads --fail >/dev/null || fail "the write-ahead log takes the room of submissions"
    mal_deletes_all
    val_submits
  done
  (($(stat --format %s data/controller.db-wal) <= 64 * 2 ** 20)) || fail "the write-ahead log has no bound"
}

try_the_whole_disk() {
  has_small_disks || return 0
  # The upload takes all room until the controller empties its write-ahead log, and results of that second are dropped.
  until_true 60 "the jobs of val" val_is_done
  leave_room 2048
  make_input 7000000
  mal_uploads >/dev/null
  sleep 2
  (($(df --output=avail -B1 data | tail -n 1) > 7 * 2 ** 20)) || fail "an upload keeps the space that must stay free"
  # The quota of mal exceeds the room. One of the large files fits, and the rest suffices for val.
  leave_room 1650
  val_submits
  mal_runs results -n 8
  refused 'is missing: .*disk is full' results "$id"
  until_true 60 "the jobs of val" val_is_done
  (($(df --output=avail -B1 data | tail -n 1) > 7 * 2 ** 20)) || fail "a user takes the space that must stay free"
  mal delete "$id" >/dev/null
  rm data/filler
}
