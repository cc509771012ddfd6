#!/bin/sh
# Compiles our own crates with the coverage that guides libFuzzer. Dependencies stay as they are built for tests, so
# fuzzing needs neither another toolchain nor a second build of them.
exec "$@" -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
  -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
  -Cllvm-args=-sanitizer-coverage-trace-compares
