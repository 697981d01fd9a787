"""Things that go wrong overnight, drawn from a seed. They only affect the namespaces of one cluster."""

import random
import struct
import subprocess
from collections.abc import Callable
from dataclasses import dataclass

from cluster import Cluster

NODES = ["node1", "node2", "node3"]

# About as long as the sweep takes when nothing goes wrong.
SPAN_SECONDS = 22

ABORT = "the processes of a job abort"

RESULTS = "home/tester/.local/state/splay/results"

# Lists the user's processes on this host.
PGREP = "pgrep --ns $BASHPID --nslist net --uid tester"
JOBDS = f"{PGREP} --full ' [j]obd '"

# Namespaces share the kernel's wall clock, so a library adds the offset that it finds in the host's /tmp/clock.
STEPPED_CLOCK = """
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static volatile int *ahead;
__attribute__((constructor)) static void map(void) {
  int file = syscall(SYS_openat, AT_FDCWD, "/tmp/clock", O_RDONLY);
  if (file < 0) return;
  ahead = mmap(0, sizeof *ahead, PROT_READ, MAP_SHARED, file, 0);
  close(file);
}
int clock_gettime(clockid_t clock, struct timespec *now) {
  int status = syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME && ahead) now->tv_sec += *ahead;
  return status;
}
"""


@dataclass
class Step:
    seconds: float
    text: str
    apply: Callable[[Cluster], object]


def prepare(cluster: Cluster, seed: int) -> None:
    """Gives each host a clock that can step, and each node disks that can fill up. With odd seeds, homes are noexec."""
    for host in ["front", *NODES]:
        (cluster.folder / host / "tmp/clock").write_bytes(struct.pack("i", 0))
    compiler = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", str(cluster.folder / "clock.so")]
    subprocess.run(compiler, input=STEPPED_CLOCK, text=True, check=True)
    cluster.as_root("echo /mnt/clock.so >/etc/ld.so.preload")
    for host in NODES:
        cluster.as_root(f"mount -t tmpfs -o uid=tester,size=1g{',noexec' * (seed % 2)} home /home/tester", host)
        disks = "for folder in /tmp /var/tmp; do mount -t tmpfs -o size=1g tmp $folder; done"
        cluster.as_root(f"{disks}; touch /tmp/clock; mount --bind /mnt/{host}/tmp/clock /tmp/clock", host)


def command(seconds: float, host: str, line: str) -> Step:
    return Step(seconds, f"{host}: {line}", lambda cluster: cluster.as_root(line, host))


def unreachable_host(at: float, dice: random.Random) -> list[Step]:
    # These lie on either side of the timeouts for an outage, a splayd's session and an agent's connection.
    host, seconds = dice.choice(NODES), dice.choice([1, 5, 20, 35])
    return [command(at, host, "ip link set eth0 down"), command(at + seconds, host, "ip link set eth0 up")]


def killed_agent(at: float, dice: random.Random) -> list[Step]:
    agent = "$(pgrep --newest --ns $$ --nslist net --full '/splay [a]gent')"
    return [command(at, dice.choice(NODES), f"kill -KILL {agent} || true")]


def clock_step(at: float, dice: random.Random) -> list[Step]:
    host, seconds = dice.choice(["front", "node1", *NODES]), dice.choice([-600, -2, 2, 600])

    def apply(cluster: Cluster) -> None:
        with (cluster.folder / host / "tmp/clock").open("r+b") as file:
            file.write(struct.pack("i", seconds))

    return [Step(at, f"{host}: the clock steps by {seconds} s", apply)]


def full_home(at: float, dice: random.Random) -> list[Step]:
    host = dice.choice(["node1", *NODES])
    # The file keeps an unused home from getting the size 0, which means no limit.
    shrink = "mount -o remount,size=$(($(df -k --output=used /home/tester | tail -n 1)))k /home/tester"
    return [
        command(at, host, f"echo >~tester/file; until {shrink}; do :; done"),
        command(at + dice.choice([1, 15]), host, "mount -o remount,size=1g /home/tester"),
    ]


def slow_downlink(at: float, dice: random.Random) -> list[Step]:
    line = f"""tc qdisc add dev eth0 root handle 1: htb
        tc class add dev eth0 parent 1: classid 1:1 htb rate {dice.choice([500, 2000])}kbit
        tc filter add dev eth0 parent 1: protocol ip u32 match ip dst 10.77.0.10 flowid 1:1"""
    return [command(at, "node1", line)]


def interrupted_follow(at: float, dice: random.Random) -> list[Step]:
    kill = f"kill -{dice.choice(['INT', 'KILL'])} $(cat pid) || true"
    while_fetching = f"until compgen -G 'runs/.fetching-*'; do sleep 0.1; done; {kill}"
    return [command(at, "front", f"{kill}; ({while_fetching}) >/dev/null 2>&1 &")]


def in_background(at: float, host: str, name: str, line: str, seconds: float) -> list[Step]:
    """The steps that start a line of the shell, and wait for its end."""
    return [
        command(at, host, f"touch /run/{name}; (set +e; {line}; rm /run/{name}) >/dev/null 2>&1 &"),
        command(at + seconds, host, f"while [ -e /run/{name} ]; do sleep 0.1; done"),
    ]


def small_host(at: float, dice: random.Random) -> list[Step]:
    # Either the host refuses its jobs any more memory, or it kills them as the kernel would.
    refuse = "setpriv --reuid tester --regid tester --clear-groups prlimit --data=1 --pid"
    action, seconds = dice.choice([refuse, "kill -KILL"]), dice.choice([6, 30])
    line = (
        f"while [ $SECONDS -lt {seconds} ]; do for id in $({JOBDS} --older 1); do {action} $id; done; sleep 0.3; done"
    )
    # It begins early, so that several runs meet it.
    return in_background(at / 2, dice.choice(NODES), "small", line, seconds)


def reboot(at: float, dice: random.Random) -> list[Step]:
    # The first host has the results. Ageing their heartbeat stands for the minutes that it takes to come back.
    line = f"""while ids=$({PGREP} --runstates R,S,D,T); do kill -KILL $ids || true; done
        find /tmp /var/tmp -mindepth 1 -maxdepth 1 ! -name clock -exec rm -rf {{}} +
        rm -rf ~tester/.cache; touch -c -d '1 hour ago' /{RESULTS}/*/alive"""
    return [command(at, "node1", line)]


def outage_during_a_deadline(at: float, dice: random.Random) -> list[Step]:
    next_job = f"while {JOBDS} && [ $SECONDS -lt 6 ]; do sleep 0.1; done; until {JOBDS} || [ $SECONDS -ge 9 ]; do sleep 0.1; done"
    line = f"{next_job}; sleep 1.5; ip link set eth0 down; sleep 9; ip link set eth0 up"
    return in_background(at, dice.choice(NODES), "outage", line, 12)


def small_disk(at: float, dice: random.Random) -> list[Step]:
    # That's enough room to accept a job, but not for the scratch file of its instance.
    host, size = dice.choice(NODES), "$(($(df -k --output=used /tmp | tail -n 1) + 30000))k"
    return [
        command(at, host, f"until mount -o remount,size={size} /tmp; do :; done"),
        command(at + dice.choice([6, 15]), host, "mount -o remount,size=1g /tmp"),
    ]


def suspension(at: float, dice: random.Random) -> list[Step]:
    # If all nodes stop together, as with `scontrol suspend`, none is awake to miss another.
    hosts, seconds = dice.choice([NODES, [dice.choice(NODES)]]), dice.choice([3, 9])
    stops = [command(at, host, f"kill -STOP $({PGREP}) || true") for host in hosts]
    return stops + [command(at + seconds, host, f"kill -CONT $({PGREP}) || true") for host in hosts]


def intermittent_abort(_at: float, _dice: random.Random) -> list[Step]:
    # The signal stands for an assertion that fails in one run. Other mishaps could lose its report, so they wait.
    jobds = "--uid tester --full ' [j]obd '"
    line = f"""until [ $(pgrep --count --older 1 {jobds}) = 3 ] && ! pgrep --older 3 {jobds} && pkill -ABRT {jobds}
        do sleep 0.1; done
        until grep -qs 'signal 6' /{RESULTS}/*/errors || [ $SECONDS -ge 30 ]; do sleep 0.1; done"""
    return [Step(0, ABORT, lambda cluster: cluster.as_root(line, "node1"))]


KINDS = [
    unreachable_host,
    killed_agent,
    clock_step,
    full_home,
    slow_downlink,
    interrupted_follow,
    small_host,
    reboot,
    outage_during_a_deadline,
    small_disk,
    suspension,
    intermittent_abort,
]


def draw(seed: int) -> list[Step]:
    """The steps of three different mishaps, which may overlap, in chronological order."""
    dice = random.Random(seed)
    steps = [step for kind in dice.sample(KINDS, 3) for step in kind(dice.uniform(0, SPAN_SECONDS), dice)]
    return sorted(steps, key=lambda step: step.seconds)
