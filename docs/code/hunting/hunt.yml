# A GitHub Actions workflow that hunts for ten minutes every night, starting from the saved corpus.
on:
  schedule: [{ cron: "0 2 * * *" }]
  workflow_dispatch:
jobs:
  hunt:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/cache@v6
        with:
          path: corpus
          key: corpus-${{ github.run_id }}
          restore-keys: corpus-
      - run: cargo install --locked --git ${{ vars.SPLAY_REPOSITORY }} splay-cli
      - run: splay hunt protocol.lua -n 5 --budget 10m --corpus corpus --seed ${{ github.run_id }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: hunt
          path: runs
