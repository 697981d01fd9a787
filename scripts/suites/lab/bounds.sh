# shellcheck shell=bash
# shellcheck disable=SC2030,SC2031,SC2034,SC2154,SC2317,SC2329 # The subshell calls all functions, with the variables of the lab's check.
# A part of the lab's check: the user mal tries each row of the list of bounds in docs/operating/upkeep.md, on a testbed with small
# limits. Meanwhile the jobs of the user val all finish, with their lines and results.
# The row "submitted files (...)" is tried by `try_submitted_files` in the folder `bounds`. A row without its function fails.
# The part runs in a subshell, which has a controller, users and a `work` folder of its own.

play_bounds() (
  work=$work/bounds parts=$root/scripts/suites/lab/bounds
  mkdir -p "$work"/{data,one}
  cd "$work" || exit
  cp "$parts"/*.lua "$parts"/*.toml .
  # shellcheck source=/dev/null
  for part in "$parts"/*.sh; do . "$part"; done
  small_disks=() honest=() tried=0 submitted_at=-1
  trap bounds_leave EXIT
  make_disk 64m "$work/data"
  make_disk 12m "$work/one"
  bounds_start_testbed

  while read -r -u 3 row; do
    try=try_${row//[^a-zA-Z]/_}
    declare -F "$try" >/dev/null || fail "nothing tries the bound of \"$row\": write $try in scripts/suites/lab/bounds"
    [ -z "${SPLAY_LAB_ROWS:-}" ] || [[ $row =~ $SPLAY_LAB_ROWS ]] || continue
    val_submits
    "$try"
    mal_deletes_all
    [ -z "${SPLAY_LAB_ROWS:-}" ] || step "$row"
    tried=$((tried + 1))
  done 3< <(bounds_rows)

  bounds_check_val
  step "one user has tried $tried bounds; ${#honest[@]} jobs of another are complete"
)

# Prints the first cell of each row, without the names of tables.
bounds_rows() { sed -n '/^## Resource limits/,/^## Slow/s/^| \([^|(]*\) [|(].*/\1/p' "$root/docs/operating/upkeep.md" | grep -vx resource; }

bounds_leave() {
  # shellcheck disable=SC2046 # One word for each process.
  { kill $(jobs -p); kill -CONT $(jobs -p); wait; } 2>/dev/null || true
  for disk in "${small_disks[@]}"; do umount --lazy "$disk"; done
}

bounds_serve() { # address
  : >controller.out
  splay-controller serve --config controller.toml --data data --listen "$1" >controller.out 2>>controller.log &
  controller=$!
  until_true 20 "the controller with small limits" grep -qs '^listening' controller.out
}

bounds_restart() {
  kill "$controller"
  wait "$controller"
  bounds_serve "${url#https://}"
  until_true 20 "the splayds after a restart" online 2
}

bounds_start_splayd() { # name, first port
  splayd run --config splayd.toml --join @join-token --name "$1" --data-directory "$1" --ports "$2-$(($2 + 499))" 2>>"$1.log" &
  splayd_pid[$1]=$!
}

# Both users work on the machine `one`. The machine `two` is for attempts that end a splayd.
bounds_start_testbed() {
  bounds_serve 127.0.0.1:0
  until_true 20 "the first password" grep -q '^user admin' controller.out
  url=$(sed -n 's/^listening on .* reached at \([^,]*\), .*/\1/p' controller.out) \
    fingerprint=$(sed -n 's/^listening on .* sha256 //p' controller.out)
  sed -n 's/^user admin, password \([^ ]*\) .*/\1/p' controller.out | log_in admin
  admin join-tokens add --uses 2 >join-token 2>/dev/null
  bounds_start_splayd one 24000
  bounds_start_splayd two 24500
  for user in mal val; do
    admin users add $user <<<"password-of-$user" >/dev/null 2>&1
    log_in $user <<<"password-of-$user"
  done
  mal_token=$(mal tokens add curl 2>/dev/null)
  echo 'print("hi")' >hi.lua
  until_true 20 "the splayds of the small controller" online 2
}

# A job of val lasts two seconds, so one a second keeps the user busy.
val_submits() {
  [ "$submitted_at" != $SECONDS ] || return 0
  submitted_at=$SECONDS
  honest+=("$(as val splay submit honest.lua --detach -n 2 --factor 1 --splayd one)")
}

val_is_done() { as val splay jobs --json | jq -e 'all(.ended_at != null)' >/dev/null; }

bounds_check_val() {
  local id
  until_true 60 "the jobs of val" val_is_done
  for id in "${honest[@]}"; do
    job_has "$id" '.finished == 2' || fail "job $id of val has not finished: $(admin job "$id")"
    [ "$(as val splay logs "$id" --kind out | wc -l)" = 20 ] || fail "job $id of val lacks lines: $(admin job "$id")"
    as val splay results "$id" -o "$id" 2>/dev/null || fail "job $id of val lacks results: $(admin job "$id")"
    [ "$(cat "$id"/*/done.txt | wc -c)" = 20000 ] || fail "job $id of val has cut results"
  done
}

mal() { as mal splay "$@"; }

# Submits a job to the machine of val, and prints its identifier.
mal_submits() { mal submit --detach --factor 1 --splayd one "$@"; }

# Runs a function of greedy.lua to its end, and sets `id`.
mal_runs() { # function, options
  id=$(mal_submits greedy.lua "${@:2}" -- "$1")
  until_true 60 "mal's job $1" job_has "$id" '.ended_at != null'
}

mal_kills() { for id in "$@"; do mal kill "$id" >/dev/null 2>&1 || true; done; }

# Nothing else frees the user's quotas.
mal_deletes_all() {
  mal jobs --json | jq -r '.[] | select(.ended_at != null) | .id' >finished
  # shellcheck disable=SC2046 # One word for each job.
  [ ! -s finished ] || mal delete $(cat finished) >/dev/null 2>&1 || true
}

mal_curl() { # path, options
  curl --silent --cacert data/tls/cert.pem -H "Authorization: Bearer $mal_token" "${@:2}" "$url/api/v1$1"
}

job_has() { admin job "$1" --json | jq -e "$2" >/dev/null; } # job, condition

must_say() { # text, command
  says "$@" || fail "${*:2} does not say \"$1\": $("${@:2}" 2>&1 | tail -n 20 | cut -c -300)"
}

refused() { # text of the refusal, words of the command
  if mal "${@:2}" >refused 2>&1; then fail "splay ${*:2} is not refused"; fi
  must_say "$1" cat refused
}

has_small_disks() {
  [ ${#small_disks[@]} = 2 ] || { "$root/scripts/steps/skip" "the bound of \"$row\" is left out: it needs root"; return 1; }
}
