#!/bin/bash
# A sweep of `splay experiment` as a Slurm job array. The tasks divide the runs among them; the folder is shared by the
# machines. Submit it with the experiment's file, then the report:
#
#   job=$(sbatch --parsable --array=1-40 experiment.sh gossip.toml)
#   sbatch --dependency=afterany:$job --wrap "splay experiment show gossip.toml"
#
# A task that is killed or reaches its time limit loses only the runs in progress. Submit any array again: its tasks execute
# what is missing. A task fails if one of its own runs does.
#SBATCH --job-name=splay-experiment
#SBATCH --cpus-per-task=2
#SBATCH --time=04:00:00
#SBATCH --output=experiment-%A_%a.log
set -euo pipefail
id=${SLURM_ARRAY_TASK_ID:?submit it as an array, such as sbatch --array=1-40}
first=${SLURM_ARRAY_TASK_MIN:-1} last=$SLURM_ARRAY_TASK_MAX step=${SLURM_ARRAY_TASK_STEP:-1}
parts=$(((last - first) / step + 1))
if [ -n "${PARTS:-}" ]; then
  # Single tasks of an array with that many parts.
  part=$((id % PARTS == 0 ? PARTS : id % PARTS))/$PARTS
elif [ "${SLURM_ARRAY_TASK_COUNT:-$parts}" -eq "$parts" ]; then
  part=$(((id - first) / step + 1))/$parts
else
  # A list such as 3,7,20 has no order that a task could know.
  part=any
fi
exec splay experiment run "$@" --part "$part" --jobs "${SLURM_CPUS_PER_TASK:-1}" --no-progress
