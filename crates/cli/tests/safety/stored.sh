# shellcheck shell=bash disable=SC2009,SC2016,SC2094
# Runs every command that stores something, for stored.rs. The marks are put together here, so that no script contains one.
# `photograph NAME` copies everything with its modes, and lists the command lines of the processes that SPLAY has started.
mark() { echo "mark-$1-7c41"; }
photograph() {
  mkdir -p "$ROOT/photos/$1"
  tar -C "$ROOT" --exclude=./photos --exclude=bin --exclude=programs --exclude='ballast*' --exclude='*.out' \
    --ignore-failed-read -cf - . 2>/dev/null | tar -C "$ROOT/photos/$1" -xpf - --no-same-owner || true
  ps -e -o args= | grep -v '^bash -euc\|^splay ' >"$ROOT/photos/$1/processes"
}
# A pod writes to this path.
[ -e /tmp/splay-processes ] || touch /tmp/splay-processes
touch processes; mount --bind processes /tmp/splay-processes
mkdir study; cd study || exit
(umask 077; mark input >input)
echo 'require "splay.base"
local input = io.open("input"):read("*l")
local copy = io.open("results/copy", "w")
copy:write((input:gsub("input", "result")))
copy:close()
events.run(function()
  if job.etcd then assert(require("splay.etcd").new():set("/key", (input:gsub("input", "key")))) end
  print "serving"
  events.sleep(600)
end)' >job.lua
echo 'io.open("input")' >short.lua
echo 'assert(#job.env.KEY == 15 and io.open("input"))' >keyed.lua
printf 'app = "keyed.lua"\nengine = "testbed"\nseeds = "1"\nfile = "input"\nenv = "KEY=%s"\n' "$(mark level)" >e.toml
splay sim short.lua --record a.rec
splay experiment run e.toml --on ssh:a

splay-controller serve --data ../controller --listen 127.0.0.1:8443 >../controller.out 2>&1 &
await 'grep password ../controller.out'
mark password | splay-controller user passwd admin --password-stdin --data ../controller
fingerprint=$(grep -oE '[0-9a-f]{64}' ../controller.out | head -n 1)
mark password | splay login 127.0.0.1:8443 -u admin --password-stdin --fingerprint "$fingerprint"
splay tokens add robot >../api-token.out
splay join-tokens add >../join-token.out
splayd run --join @../join-token.out --data-directory ../splayd --address 127.0.0.1 >../splayd.out 2>&1 &
splay submit job.lua --file input --env KEY="$(mark variable)" --etcd --wait --results runs >../job.out 2>&1 &

mkdir ../testbed
splay up -n 1 --first-port 15000 --data ../testbed --exec sh -c \
  'echo $SPLAY_TOKEN >../up-token.out; splay submit job.lua --file input --etcd --wait' >../up.out 2>&1 &
splay up -n 1 --first-port 16000 --exec splay submit job.lua --file input --wait >../temporary.out 2>&1 &
splay run job.lua -n 1 --file input --on ssh:a --detach
splay follow >../detached.out 2>&1 &

splay etcd >../etcd.out 2>&1 &
splay objstore serve --port 7480 >../objstore.out 2>&1 &
await 'grep http: ../etcd.out && grep serving ../objstore.out'
mark etcd | curl -s http://127.0.0.1:2379/v2/keys/key -XPUT --data-urlencode value@- >/dev/null
mark object | splay objstore exec --port 7480 note 'function set(input) cls.write_full(input) end cls.register(set)' set -

for name in job up temporary detached; do await "grep serving ../$name.out"; done
splay-controller backup ../backup.tar --data ../controller
splay-controller restore ../backup.tar --data ../restored
photograph running

splay follow --stop >/dev/null 2>&1 || true
pkill -INT -x splay; pkill -x splayd; pkill -x splay-controlle; wait
splay run short.lua -n 1 --file input --on "kubernetes:--pods 1 --token=$(mark kubectl)"
splay run short.lua -n 1 --file input --on "kubernetes:--pods 1 --token $(mark kubectl)" --detach --keep 1h
photograph finished
