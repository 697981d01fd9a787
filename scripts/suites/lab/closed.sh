# shellcheck shell=bash disable=SC2154
# A part of scripts/suites/lab/check, whose functions and variables it uses. A second user's jobs try to read, write into and end the jobs
# of a first user, and to take their ports. Meanwhile a small testbed runs jobs with one machine behind address translation.

closed_programs=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/../../../splayd/tests/perimeter" && pwd)

# Submits a job of two instances that serve, and try each other. The first argument is the seconds that they serve afterwards.
closed_serve() { # seconds, command that submits
  "${@:2}" "$closed_programs/neighbour.lua" --detach -n 2 --per-splayd 1 --factor 1 --ports 3 --env KEY=secret -- serve "$1"
}

closed_count() { grep -c -- "$1" || true; }

# Checks that both instances have reached each other in every way, and have served to the end.
closed_check_whole() { # job, command of its user
  local lines
  lines=$("${@:2}" logs "$1" --follow --kind out) || fail "job $1 has failed: $lines"
  if [ "$(closed_count 'key secret, own all, others all$' <<<"$lines")" != 6 ] || [ "$(closed_count ': open$' <<<"$lines")" != 6 ]; then
    fail "the instances of job $1 do not reach each other: $lines"
  fi
  [ "$(closed_count 'served$' <<<"$lines")" = 2 ] || fail "job $1 has not served to its end: $lines"
}

closed_serves() { [ "$(as ann splay logs "$1" --kind out | closed_count 'udp: open$')" = 2 ]; }

# Lets bob try the first instance of a job, and prints what he reaches.
closed_try() { # job, timeout
  local node
  read -ra node < <(admin job "$1" --json | jq -r '.members[0] | "\(.ip) \(.port)"')
  as bob splay submit "$closed_programs/neighbour.lua" --public --wait --factor 1 --env END=yes -- try "${node[@]}" "$2" 2>&1
}

closed_attack() { # public job, private job
  local found machine ports
  until_true 30 "ann's public job" closed_serves "$1"
  until_true 30 "ann's private job" closed_serves "$2"
  says '^public ' admin job "$1" || fail "the job does not show that it is public"
  found=$(closed_try "$1" 20)
  [ "$(closed_count 'sum 3, key nil, own all, others none$' <<<"$found")" = 3 ] || fail "bob reaches this of a public job: $found"
  found=$(closed_try "$2" 0.4) || fail "bob's job has failed: $found"
  [ "$(closed_count ': closed$' <<<"$found")" = 6 ] || fail "bob reaches this of a private job: $found"
  machine=$(admin job "$1" --json | jq -r '.members[0].splayd')
  read -ra ports < <(admin node "$machine" --json | jq -r '.ports | join(" ")')
  found=$(as bob splay submit "$closed_programs/ports.lua" --public --wait --factor 1 --splayd "$machine" -- "${ports[@]}" 2>&1)
  [ "$(closed_count 'takes 0$' <<<"$found")" = 6 ] || fail "bob takes ports of the range: $found"
  admin job "$2" --json | jq -e '.running == 2' >/dev/null || fail "ann's job was over before bob's attempts"
}

# Starts a process that the lab ends after a failure.
closed_start() { # name, command
  "${@:2}" >"$work/closed-$1.log" 2>&1 &
  splayd_pid[closed-$1]=$!
}

closed_net() { echo "--net=/proc/${splayd_pid[closed-$1]}/ns/net"; }
closed_in() { nsenter "$(closed_net "$1")" "${@:2}"; } # namespace, command
closed_is_apart() { [ "$(readlink "/proc/${splayd_pid[closed-$1]}/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
closed_splay() { as translated closed_in outer splay "$@"; }
closed_online() { [ "$(closed_splay nodes | closed_count ' online')" = 2 ]; }

# outer (198.51.100.1) -- (198.51.100.2) router (10.0.0.1) -- (10.0.0.2) inner. None of them reaches the machine's network.
closed_make_network() {
  local name
  for name in outer router inner; do
    closed_start $name unshare --net sleep 600
    until_true 10 "a network namespace" closed_is_apart $name
    closed_in $name ip link set lo up
  done
  closed_in router ip -batch - <<IP
link add wan type veth peer name eth0 netns ${splayd_pid[closed-outer]}
link add lan type veth peer name eth0 netns ${splayd_pid[closed-inner]}
address add 198.51.100.2/24 dev wan
address add 10.0.0.1/24 dev lan
link set wan up
link set lan up
IP
  closed_in outer ip -batch - <<<$'address add 198.51.100.1/24 dev eth0\nlink set eth0 up'
  closed_in inner ip -batch - <<<$'address add 10.0.0.2/24 dev eth0\nlink set eth0 up\nroute add default via 10.0.0.1'
  closed_in router tee /proc/sys/net/ipv4/ip_forward <<<1 >/dev/null
  closed_in router nft --file - <<'NFT'
table ip nat {
  chain untracked_arriving { type filter hook prerouting priority raw; }
  chain untracked_leaving { type filter hook postrouting priority raw; }
  chain arriving { type nat hook prerouting priority dstnat; iifname "wan" meta l4proto { tcp, udp } th dport 22000-22099 dnat to 10.0.0.2; }
  chain leaving { type nat hook postrouting priority srcnat; oifname "wan" meta l4proto { tcp, udp } masquerade to :32768-60999 random; }
}
NFT
}

closed_check_senders() { # kind of router
  local kind lines
  for kind in --public --private; do
    lines=$(closed_splay submit "$closed_programs/question.lua" --wait -n 2 --per-splayd 1 --factor 1 --ports 2 $kind 2>&1) ||
      fail "a job has failed: $lines"
    [ "$(closed_count 'right: messages links transfers layer-calls urpc udp udp-client$' <<<"$lines")" = 2 ] ||
      fail "a job with $kind loses senders or replies behind a $1 router: $lines"
  done
}

closed_check_source_ports() {
  closed_check_senders masquerading
  # Without connection tracking, the router also changes the source port of replies.
  closed_in router nft --file - <<'NFT'
add rule ip nat untracked_arriving iifname "wan" udp dport 22000-22099 notrack ip daddr set 10.0.0.2
add rule ip nat untracked_arriving iifname "lan" udp sport 22000-22099 notrack
add rule ip nat untracked_leaving oifname "wan" udp sport 22000-22099 ip saddr set 198.51.100.2 udp sport set 31000
NFT
  closed_check_senders stateless
}

closed_translate() {
  local folder=$work/closed log=$work/closed-controller.log name public private
  closed_make_network
  mkdir "$folder"
  printf 'listen = "198.51.100.1:8443"\nurl = "https://198.51.100.1:8443"\ndata = "%s"\n' "$folder/data" \
    >"$folder/controller.toml"
  closed_start controller nsenter "$(closed_net outer)" splay-controller serve --config "$folder/controller.toml"
  until_true 20 "the controller outside of the router" grep -qs '^listening' "$log"
  sed -n 's/^user admin, password \([^ ]*\) .*/\1/p' "$log" | closed_splay login https://198.51.100.1:8443 -u admin --password-stdin \
    --fingerprint "$(sed -n 's/^listening on .* sha256 //p' "$log")" >/dev/null 2>&1
  closed_splay join-tokens add --uses 2 >"$folder/join" 2>/dev/null
  for name in outer inner; do
    closed_start "splayd-$name" nsenter "$(closed_net $name)" splayd run --config /dev/null --join "@$folder/join" --name $name \
      --data-directory "$folder/$name" --ports 22000-22099
  done
  until_true 30 "the splayds on both sides of the router" closed_online
  public=$(closed_serve 4 closed_splay submit --public)
  private=$(closed_serve 4 closed_splay submit)
  closed_check_whole "$public" closed_splay
  closed_check_whole "$private" closed_splay
  [ "$(closed_splay jobs --json | jq -c 'map(.private) | sort')" = '[false,true]' ] || fail "jobs are not private by default"
  closed_check_source_ports
  for name in splayd-inner splayd-outer controller inner router outer; do
    kill "${splayd_pid[closed-$name]}"
    wait "${splayd_pid[closed-$name]}" || true
    unset "splayd_pid[closed-$name]"
  done
  step "a public and a private job work across address translation, whichever source ports it chooses"
}

play_closed() {
  local public private id
  public=$(closed_serve 22 as ann splay submit --public)
  private=$(closed_serve 22 as ann splay submit)
  closed_attack "$public" "$private"
  if [ "$(id -u)" = 0 ] && command -v ip >/dev/null && unshare --net nft add table ip nat 2>/dev/null; then
    closed_translate
  else
    "$root/scripts/steps/skip" "address translation is left out: it needs root, ip and nft"
  fi
  for id in "$public" "$private"; do
    closed_check_whole "$id" as ann splay
    # The two instances themselves write once through each name of `print` and of a log.
    [ "$(as ann splay logs "$id" | closed_count 'written$')" = 24 ] || fail "bob has written into the log of job $id"
  done
  step "a second user neither reads, writes into nor ends a job, and takes none of its ports"
}
