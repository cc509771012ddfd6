//! The process that compiles one component.

use std::io::{self, BufRead as _, Read as _, Write as _};
use std::{fs, process, thread};

use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};

use super::{CODE, Job, MAX_CPU_SECONDS, MAX_MEMORY_BYTES, REFUSED, Urgency};
use crate::{SandboxOptions, cache::OwnCode, sandbox::engine};

/// The nice value for the lowest priority.
const LAST: i32 = 19;

/// Compiles the component that a [`Compiler`](crate::Compiler) writes to standard input, and writes
/// the code to standard output. The process has nothing else to do and ends afterwards.
///
/// Call this before the process starts threads, because they would keep their priority.
///
/// # Errors
/// If the parent process sends no component, or has stopped waiting for the compiled code. A compilation failure is
/// sent to the parent as the answer, and is not an error.
pub fn compile_for_parent() -> io::Result<()> {
    limit_itself();
    let mut head = String::new();
    let mut input = io::stdin().lock();
    input.read_line(&mut head)?;
    let job: Job = serde_json::from_str(&head)?;
    if job.urgency == Urgency::Spare {
        let _ = nice(LAST);
    }
    let mut component = vec![0; job.component_bytes];
    input.read_exact(&mut component)?;
    drop(input);
    thread::Builder::new().spawn(end_with_parent)?;

    // The engine reserves memory for each concurrent call. This process makes no calls, so reserve the minimum.
    let options = SandboxOptions {
        memory_bytes: job.memory_bytes,
        concurrency: 1,
        ..SandboxOptions::default()
    };
    let compiled = engine(&options).and_then(|engine| OwnCode::compile(&engine, &component));
    let mut output = io::stdout().lock();
    match compiled {
        Ok(code) => {
            output.write_all(&[CODE])?;
            output.write_all(code.with_digest())?;
        }
        Err(error) => {
            output.write_all(&[REFUSED])?;
            write!(output, "{error:#}")?;
        }
    }
    output.flush()
}

/// Limits the resources of the compiler process. Errors are ignored: a system that forbids a limit can still compile.
fn limit_itself() {
    // Make this process the first choice of the OOM killer.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    limit(Resource::Data, MAX_MEMORY_BYTES);
    limit(Resource::Cpu, MAX_CPU_SECONDS);
    // Disable core dumps, which would be as large as the process's memory.
    limit(Resource::Core, 0);
}

fn limit(resource: Resource, most: u64) {
    let before = getrlimit(resource);
    let current = before.current.unwrap_or(u64::MAX).min(most);
    let lowered = Rlimit { current: Some(current), ..before };
    let _ = setrlimit(resource, lowered);
}

/// Exits when the parent closes standard input, so that a killed daemon leaves no compiler process behind.
fn end_with_parent() {
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    process::exit(1)
}
