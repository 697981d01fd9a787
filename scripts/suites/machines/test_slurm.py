"""A cluster with Slurm, whose nodes share the user's home."""

import common
from cluster import wait_until
from tiers import load_tests, long_tier  # noqa: F401


class Slurm(common.Machines):
    on = "--on 'slurm:-N 3 --time=10'"

    @classmethod
    def setUpClass(cls):
        cls.start_cluster(3)
        cls.cluster.script("slurm", "start")

    def tearDown(self):
        self.cluster.run("scancel --me")
        wait_until(lambda: not self.allocations(), "an empty queue")

    def allocations(self):
        return self.cluster.run("squeue --noheader").splitlines()

    def test_within_an_allocation(self):
        hunt = "splay hunt raft -n 3 --for 10s --count 4 --on slurm"
        output = self.cluster.run(f"salloc -N 2 --ntasks-per-node=2 sh -c '{hunt} && squeue -h -o %T'")
        self.assertRegex(output, "(?s)on 2 machines, 4 at a time.*RUNNING")
        batch = "sbatch --wait -N 3 -o batch.log --wrap 'splay up --on slurm --exec splay nodes'"
        self.cluster.run(f"cd; {batch} || {{ cat batch.log; false; }}")
        self.assertEqual(self.cluster.run("grep -c ' online ' ~/batch.log"), "3\n")

    def test_a_request_that_waits_or_fails(self):
        self.assertIn("nvalid partition", self.cluster.run("splay up --on 'slurm:-p none'", status=14))
        self.cluster.start("splay up --on slurm:--begin=now+1hour")
        wait_until(self.allocations, "the request")
        self.cluster.run("kill -KILL $(cat pid)")
        self.assert_nothing_remains()

    @long_tier
    def test_run_stops_before_the_time_limit(self):
        self.cluster.write("save.lua", 'io.open("results/kept", "w"):write("yes") ' + common.STAY)
        output = self.cluster.run(
            "SLURM_LABELIO=1 splay run save.lua -n 2 --for 150s --on 'slurm:-N 2 -t 1'", status=16
        )
        self.assertRegex(output, "(?s)--for doesn't fit.*staying.*ahead of the allocation's time limit")
        self.assertEqual(self.cluster.read("runs/save/latest/files/2/results/kept"), "yes")

    def test_detaching_within_an_allocation_keeps_its_size(self):
        self.cluster.run("salloc -N 3 splay run stay.lua -n 6 --for 1s --on slurm --detach; splay follow")
        self.assertEqual(self.summary("stay")["machines"], ["node1", "node2", "node3"])

    def test_follow_asks_slurm_about_a_queued_job(self):
        self.assertIn(
            "nvalid partition", self.cluster.run("splay run stay.lua --on 'slurm:-p none' --detach", status=14)
        )
        self.cluster.run("splay run stay.lua --on slurm:--begin=now+1hour --detach --keep 1h")
        self.cluster.run("kill -KILL $(pgrep --newest --full 'detached [s]upervise')")
        self.cluster.run("touch -d yesterday ~/.local/state/splay/results/detached-*/alive")
        self.cluster.start("env SQUEUE_STATES=RUNNING splay follow")
        self.cluster.wait_for_output("the Slurm job is pending")
        self.assertIn("was cancelled", self.cluster.run("kill $(cat pid); splay follow --stop", status=14))
        self.assert_nothing_remains()

    def test_more_time_keeps_the_finished_runs(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1-2"\n')
        self.cluster.run("splay experiment run real.toml --seeds 1 --on 'slurm:-N 1 -t 5'")
        output = self.cluster.run("splay experiment run real.toml --on 'slurm:--time=10 -N 1' --detach; splay follow")
        self.assertIn("2 runs, 1 to do", output)
        self.assertIn(", 2 to do", self.cluster.run("splay experiment run real.toml --on 'slurm:-N 2 -t 5'"))

    def test_runs_belong_to_the_shape_of_their_allocation(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1"\n')
        sweep = "splay experiment run real.toml --on"
        output = self.cluster.run(f"salloc -N 1 -w node1 {sweep} slurm")
        self.assertIn("measured on slurm cluster=test partition=test nodes=1\n", output)
        self.assertIn("0 of them missing", self.cluster.run(f"salloc -N 1 -w node2 {sweep} slurm"))
        self.assertIn("0 of them missing", self.cluster.run(f"{sweep} slurm:--nodes=1"))
        self.assertIn(", 1 to do", self.cluster.run(f"salloc -N 3 {sweep} slurm"))

    def test_runs_belong_to_the_partition_that_their_command_reads(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1"\n')
        sweep = "splay experiment run real.toml --on"
        self.assertIn("granted partition=test", self.cluster.run(f"SBATCH_PARTITION=other {sweep} slurm:-N1"))
        self.assertIn("0 of them missing", self.cluster.run(f"{sweep} 'slurm:-N 1 --mail-type NONE'"))
        detached = f"SALLOC_PARTITION=test SBATCH_PARTITION=other {sweep} slurm:-N1 --detach; splay follow"
        self.assertRegex(self.cluster.run(detached), "(?s), 1 to do.*granted partition=other")
        self.assertIn("0 of them missing", self.cluster.run(f"{sweep} 'slurm:-N 1 -p other'"))

    def test_runs_belong_to_the_features_of_their_allocation(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1"\n')
        sweep = "splay experiment run real.toml --on"
        self.assertIn("features=old", self.cluster.run(f"salloc -C old {sweep} slurm"))
        output = self.cluster.run(f"salloc -C new {sweep} slurm --detach; splay follow")
        self.assertRegex(output, "(?s), 1 to do.*granted partition=test features=new")
        output = self.cluster.run(f"SALLOC_CONSTRAINT=old {sweep} slurm:-N1")
        self.assertRegex(output, "(?s)0 of them missing.*features=old")

    def test_a_new_allocation_inherits_no_memory_request(self):
        run = "splay run step.lua -n 1 --on 'slurm:-N 1 --mem-per-cpu=100'"
        self.cluster.run(f"salloc --mem=500 {run}; salloc --mem=500 {run} --detach; splay follow")

    @long_tier
    def test_detaching_with_a_noexec_home_is_refused(self):
        self.cluster.as_root("mount -t tmpfs -o uid=tester,noexec home /home/tester")
        self.addCleanup(self.cluster.as_root, "umount -l /home/tester")
        self.assertIn("noexec", self.cluster.run(f"splay run step.lua {self.on} --detach", status=14))
        self.assertEqual(self.allocations(), [])

    def test_job_array(self):
        array = "sbatch --wait --array=0-6:2 --cpus-per-task=1 /mnt/packaging/slurm/experiment.sh sweep.toml"
        self.cluster.run(f"cp -r . ~/array; (cd ~/array; {array}); cp -r ~/array/runs .")
        self.assertEqual(self.cluster.run("cat ~/array/*.log").count("this part: 4 runs, 0 failed"), 4)
        self.assert_sweep_is_as_on_one_machine()

    def test_permanent_splayds_without_root(self):
        """On the second day, a new controller has the address of the first."""
        for join in ["splayd join @token; ", ""]:
            self.cluster.start("splay up -n 1 --listen 0.0.0.0:23443")
            self.cluster.wait_for_output("press Ctrl-C to stop it")
            self.cluster.run("splay join-tokens add --uses 2 >~/token")
            for host, address in [("node1", "eth1"), ("node2", "10.78.0.0/24")]:
                self.cluster.run(f"{join}setsid -f splayd run --join @token --address {address} >/tmp/log 2>&1", host)
            wait_until(lambda: self.cluster.run("splay nodes").count(" online ") == 3, "three splayds")
            addresses = self.cluster.run("splay nodes | grep -o '10[.]7[0-9.]*:' | sort").split()
            self.assertEqual(addresses, ["10.77.0.10:", "10.78.0.11:", "10.78.0.12:"])
            self.cluster.run("kill $(cat pid); pkill -x splayd")
            self.assert_nothing_remains()
