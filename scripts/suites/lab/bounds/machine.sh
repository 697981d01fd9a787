# shellcheck shell=bash disable=SC2154,SC2034 # bounds.sh has the variables.
# Attempts at the rows of the table "Per-machine resources".

# Together the files have more than the machine's disk.
try_file_cache() {
  for _ in $(seq 5); do
    make_input 2500000
    mal submit hi.lua --file input.bin --splayd one --wait -q >refused 2>&1 || fail "the cache does not give way: $(cat refused)"
    mal_deletes_all
    val_submits
  done
}

try_job_input_files() {
  has_small_disks || return 0
  make_input 7000000
  refused "no room for the job's files" submit hi.lua --file input.bin --splayd one --wait --strict
  mal_deletes_all
  mkdir tiny
  head -c 10000 /dev/urandom | split --bytes 5 --suffix-length 3 - tiny/
  refused "no room for the job's files" submit hi.lua --file tiny --splayd one --wait --strict
}

has_no_leftovers() { [ -z "$(find two/jobs two/cache -mindepth 1 '(' -type d -o -name '*.part' ')')" ]; }

try_file_transfers_in_progress() {
  make_input 7000000
  kill -STOP "${splayd_pid[two]}"
  mal_kills "$(mal submit hi.lua --file input.bin --splayd two --detach)"
  kill -CONT "${splayd_pid[two]}"
  mal submit hi.lua --splayd two --wait -q >/dev/null 2>&1
  until_true 20 "the removal of the transfer" has_no_leftovers
}

try_per_instance_memory__files__sockets__traffic_and_logs() {
  local limit
  for limit in memory:max_memory_bytes files:max_files disk:max_disk_bytes sockets:max_sockets traffic:max_send_bytes logs:max_log_bytes; do
    mal_runs "${limit%:*}" --max-files 20 --max-disk 100kB --max-sockets 20 --max-send 100kB --max-log 10kB
    must_say "${limit#*:}" mal job "$id"
    val_submits
  done
}

try_total_disk_usage_per_job() {
  has_small_disks || return 0
  id=$(mal_submits greedy.lua -n 4 -- disk keep)
  until_true 30 "the disk of mal's job" says 'No disk space' mal logs "$id"
  submitted_at=-1 val_submits
  until_true 30 "the jobs of val" val_is_done
  mal_kills "$id"
}

# Each job would take half of what the others have left. Its spare seats give it no larger part.
try_space_on_a_nearly_full_disk() {
  local holding=()
  has_small_disks || return 0
  for _ in $(seq 7); do
    holding+=("$(mal submit greedy.lua --detach --factor 4 --splayd one -- disk keep)")
    until_true 30 "the disk of mal's job" says 'No disk space' mal logs "${holding[-1]}"
  done
  submitted_at=-1 val_submits
  until_true 30 "the jobs of val" val_is_done
  mal_kills "${holding[@]}"
}

try_seats_and_ports() {
  refused 'seats' submit hi.lua -n 33 --factor 1 --splayd one --wait
  refused 'ports' submit hi.lua --ports 400 --splayd one --wait
}

# The controller stands still while both users write lines.
try_undelivered_reports() {
  id=$(mal_submits greedy.lua -n 6 -- spool)
  until_true 20 "mal's job" job_has "$id" '.running == 6'
  submitted_at=-1 val_submits
  until_true 20 "val's job" job_has "${honest[-1]}" '.started_at != null'
  kill -STOP "$controller"
  sleep 3
  kill -CONT "$controller"
  mal_kills "$id"
  until_true 30 "the end of mal's job" job_has "$id" '.ended_at != null'
  must_say 'spool' mal job "$id"
}

try_job_folders_left_by_a_crash() {
  id=$(mal submit greedy.lua --splayd two --max-disk 1MB --detach -- disk keep)
  until_true 20 "the files of mal's job" says 'No disk space' mal logs "$id"
  { kill -9 "${splayd_pid[two]}" && wait "${splayd_pid[two]}"; } 2>/dev/null || true
  bounds_start_splayd two 24500
  until_true 20 "the removal of the job's folder" has_no_leftovers
}
