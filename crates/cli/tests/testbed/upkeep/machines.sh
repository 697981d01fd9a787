# Stands in for the machines of docs/operating/upkeep.md: a controller and the splayds lab-1 and lab-2 are processes here.
# The test sets `address` of the controller and `ports` of the splayds.
data=$PWD/lib
declare -A splayds

start_controller() {
  : >controller.out
  splay-controller serve --data "$data" --listen "$address" >>controller.out 2>>controller.log &
  controller=$!
  until grep -q '^listening' controller.out; do sleep 0.05; done
}
stop() { kill "$1" && wait "$1" || true; }
systemctl() {
  case $* in
    "stop splay-controller")
      stop "$controller"
      controller=
      ;;
    "start splay-controller") start_controller ;;
    *) echo "systemctl $*?" >&2; return 1 ;;
  esac
}

start_splayd() { # name, first and last port
  splayd run --join @join --name "$1" --data-directory "$PWD/$1" --address 127.0.0.1 --ports "$2" >>"$1.log" 2>&1 &
  splayds[$1]=$!
}

sudo() {
  [ "$1" != -u ] || shift 2
  "$@"
}
# An upgraded package restarts its services.
apt() { systemctl stop splay-controller && systemctl start splay-controller; }
ssh() {
  case $1 in
    new-machine)
      # It has no data of a controller.
      mv "$data" old-machine
      bash -c "$2"
      ;;
    *) stop "${splayds[$1]}" && start_splayd "$1" "${ports[$1]}" ;;
  esac
}
scp() { :; }
chown() { :; }
trap 'kill $controller "${splayds[@]}"' EXIT

start_controller
password=$(sed -n 's/^user admin, password \([^ ]*\) .*/\1/p' controller.out)
fingerprint=$(sed -n 's/^listening on .* sha256 //p' controller.out)
url=$(sed -n 's/^listening on .* reached at \([^,]*\), .*/\1/p' controller.out)
splay login "$url" -u admin --fingerprint "$fingerprint" --password-stdin <<<"$password"
splay-controller token create --data "$data" --uses 2 | grep -o 'splay-join:[^ ]*' | head -n 1 >join
for name in lab-1 lab-2; do start_splayd $name "${ports[$name]}"; done
until [ "$(splay nodes --online --json | grep -c '"name": "lab-')" = 2 ]; do sleep 0.1; done
