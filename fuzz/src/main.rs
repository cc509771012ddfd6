//! `fuzz CORPUS [OPTION OF LIBFUZZER...]`. The name of the folder is that of the target.

#![no_main]
#![allow(clippy::expect_used, reason = "a fuzzer that cannot start says why")]

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs};

use portolan_fuzz::{TARGETS, Target};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let corpus = PathBuf::from(env::args_os().nth(1).expect("name a folder"));
    let target = TARGETS.iter().find(|it| corpus.ends_with(it.name));
    let target = target.expect("name the folder after a target");
    fs::create_dir_all(&corpus).expect("create the folder");
    for (number, seed) in (target.seeds)().iter().enumerate() {
        fs::write(corpus.join(format!("seed-{number}")), seed).expect("write a seed");
    }
    target
});

libfuzzer_sys::fuzz_target!(init: { LazyLock::force(&TARGET); }, |input: &[u8]| {
    (TARGET.check)(input);
});
