# shellcheck shell=bash disable=SC2154,SC2034,SC2329 # bounds.sh has the variables.
# Attempts at the rows of the table "Controller memory".

try_queued_jobs() {
  local queued=()
  for _ in 1 2 3; do queued+=("$(mal_submits hi.lua --at 2100-01-01)"); done
  refused 'mal has 3 queued jobs' submit hi.lua --at 2100-01-01 --detach
  submitted_at=-1 val_submits
  mal_kills "${queued[@]}"
}

try_seats() {
  local holding
  admin users limit mal --seats 4 >/dev/null
  holding=$(mal_submits greedy.lua -n 4 -- time)
  refused 'seats' submit hi.lua --strict --wait
  mal_kills "$holding"
  admin users limit mal --seats 0 --seat-hours 0.0001 >/dev/null
  refused 'seat-hours' submit hi.lua --strict --wait
  admin users limit mal --seat-hours 0 >/dev/null
}

try_jobs_and_their_churn_schedules() {
  seq -s ' ' 0 0.00002 2 >fast.trace
  refused 'larger than the whole quota' submit hi.lua --churn fast.trace
}

try_uploads_in_progress() {
  local slow=() status=0
  make_input 1000000
  for _ in $(seq 8); do
    mal_uploads --limit-rate 1k --max-time 3 >/dev/null || true &
    slow+=($!)
  done
  sleep 1
  timeout 1 env XDG_CONFIG_HOME="$work/home-mal" splay submit hi.lua --detach >/dev/null 2>&1 || status=$?
  [ $status = 124 ] || fail "a ninth submission does not wait"
  submitted_at=-1 val_submits
  wait "${slow[@]}"
}

try_log__event_and_result_streams() {
  id=$(mal_submits hi.lua --at 2100-01-01)
  # The probe takes a stream too, and can cost a follower its place. So each probe adds a follower.
  has_no_stream() {
    says 'mal has 4 open streams' mal logs "$id" && return
    mal_curl "/jobs/$id/events" >/dev/null || true &
    return 1
  }
  until_true 20 "the bound of streams" has_no_stream
  as val splay logs "${honest[0]}" >/dev/null || fail "the streams of one user cost another one"
  mal_kills "$id"
}

# Both users have the same address.
try_connections() {
  local flood=() descriptor follower
  submitted_at=-1 val_submits
  as val splay logs "${honest[-1]}" --follow --kind out >followed &
  follower=$!
  until_true 20 "a line of val's job" test -s followed
  for _ in $(seq 200); do
    exec {descriptor}<>"/dev/tcp/127.0.0.1/${url##*:}"
    flood+=("$descriptor")
  done
  timeout 5 cat <&"${flood[170]}" || fail "an address keeps any number of connections"
  submitted_at=-1 val_submits
  wait $follower && [ "$(wc -l <followed)" = 20 ] || fail "a flood of connections cuts the stream of another user"
  for descriptor in "${flood[@]}"; do exec {descriptor}>&-; done
}

try_connections_to_key_value_stores() {
  mal_runs connections --etcd
  must_say ' 8 connections$' mal logs "$id"
}

try_other_requests() {
  make_input 2000000
  must_say too_large mal_curl /tokens --json @input.bin
}

try_failed_logins() {
  for _ in $(seq 6); do mal_curl /login --json '{"user": "mal", "password": "guess"}' >guessed; done
  must_say 'too many failed logins' cat guessed
  log_in val <<<"password-of-val" || fail "the guesses of one user keep another one out"
}

# The user has got hold of a machine's data folder.
try_sessions() {
  cp -r two copy
  timeout 20 splayd run --data-directory copy --name two 2>copy.log &
  until_true 20 "the refusal of the copy" grep -q 'two machines have the key' copy.log
  kill $! 2>/dev/null || true
  online 2 || fail "a copy displaces its machine"
}

# The steps of the trace are more than a queue has messages, and longer than one message. They need a larger quota.
try_messages_to_a_machine() {
  sed -i 's/^max_user_submission_bytes.*/max_user_submission_bytes = "40MB"/' controller.toml
  bounds_restart
  : >controller.log
  seq -s ' ' 0 0.00002 2 >fast.trace
  id=$(mal_submits greedy.lua --churn fast.trace -- time)
  until_true 20 "the job with fast churn" job_has "$id" '.started_at != null'
  submitted_at=-1 val_submits
  sleep 1
  mal_kills "$id"
  until_true 60 "the end of the job with fast churn" job_has "$id" '.ended_at != null'
  ! says 'session ended' cat controller.log || fail "the steps of one job close a session"
}

try_reports_from_a_machine() {
  mal_runs history
  job_has "$id" '[.. | strings | length] | max | . > 100 and . <= 16384' || fail "the text of an error is not cut"
}
