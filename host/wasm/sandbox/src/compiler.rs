//! Compiles each component in a separate process. That process returns its memory when it ends, can run at low
//! priority, and can crash without harming the daemon.
//!
//! The parent writes a [`Job`] as a line of JSON, followed by the component. The child answers with one byte that says
//! what follows: either the code with its digest, or the reason why compiling failed.

mod child;
mod queue;

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};

use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

pub use self::child::compile_for_parent;
pub(crate) use self::queue::Queue;
use crate::{SandboxOptions, cache::OwnCode};

/// The memory that compiling one component may take.
const MAX_MEMORY_BYTES: u64 = 4 << 30;

/// The processor time that compiling one component may take, on all cores together.
const MAX_CPU_SECONDS: u64 = 600;

/// The first byte of the compiler's answer on success. The digest and the code follow, as in a cache file.
const CODE: u8 = b'+';

/// The first byte of the compiler's answer on failure. The reason follows.
const REFUSED: u8 = b'-';

/// The request that the parent sends to the compiler process.
#[derive(Serialize, Deserialize)]
struct Job {
    /// The length in bytes of the WebAssembly component that is sent to the compiler process after this job
    /// description.
    component_bytes: usize,
    /// The memory limit of a plugin ([`SandboxOptions::memory_bytes`]). It is the only sandbox option that affects the
    /// compiled machine code.
    memory_bytes: usize,
    urgency: Urgency,
}

/// The priority of a compilation, which depends on whether anything is waiting for the component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Urgency {
    /// Nothing waits for the component, so it is compiled at the lowest priority.
    Spare,
    /// The component is compiled at the daemon's own priority, and does not queue behind low-priority compilations.
    Needed,
}

/// Starts the processes that compile components.
#[derive(Clone, Debug)]
pub struct Compiler {
    program: PathBuf,
    arguments: Vec<String>,
}

impl Compiler {
    /// A compiler that starts `program` with `arguments` for each component. The program must be the same build as this
    /// one and must call [`compile_for_parent`]. The code that it returns is fully trusted.
    pub fn new(program: impl Into<PathBuf>, arguments: &[&str]) -> Self {
        Self {
            program: program.into(),
            arguments: arguments.iter().map(|&it| it.to_owned()).collect(),
        }
    }

    /// Compiles a component in a child process, for engines with these options. Returns the code, or the reason why
    /// compiling failed. Dropping the future kills the process.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub(crate) async fn compile(
        &self,
        options: &SandboxOptions,
        component: &[u8],
        urgency: Urgency,
    ) -> io::Result<Result<OwnCode, String>> {
        let mut head = serde_json::to_vec(&Job {
            component_bytes: component.len(),
            memory_bytes: options.memory_bytes,
            urgency,
        })?;
        head.push(b'\n');
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            // The compiler needs none of the daemon's environment variables, which may hold secrets.
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // Use a separate process group, so that Ctrl-C reaches only the daemon, which then stops the compiler.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let (Some(mut input), Some(mut output), Some(mut log)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            // Unreachable: stdin, stdout and stderr are all piped above.
            return Err(io::Error::other("the process has no pipes"));
        };

        let ask = async {
            input.write_all(&head).await?;
            input.write_all(component).await
        };
        let answer = async {
            let kind = output.read_u8().await?;
            let mut content = Vec::new();
            output.read_to_end(&mut content).await?;
            io::Result::Ok((kind, content))
        };
        let mut said = Vec::new();
        // If the process dies early, its status says more than the errors of its pipes.
        let (_, answer, _) = tokio::join!(ask, answer, log.read_to_end(&mut said));
        let status = child.wait().await?;
        // Close stdin only after the process has exited, because closing it makes the process quit.
        drop(input);

        let code = match answer {
            Ok((REFUSED, reason)) if status.success() => {
                return Ok(Err(String::from_utf8_lossy(&reason).into_owned()));
            }
            Ok((CODE, code)) if status.success() => OwnCode::checked(code),
            _ => None,
        };
        Ok(code.ok_or_else(|| what_happened(status, &String::from_utf8_lossy(&said))))
    }
}

/// Explains why the compiler process ended without an answer, from its exit status and its standard error.
fn what_happened(status: ExitStatus, said: &str) -> String {
    let ended_by = |signal: Signal| status.signal() == Some(signal.as_raw());
    if ended_by(Signal::XCPU) {
        return format!("that takes more than {MAX_CPU_SECONDS} s of processor time");
    }
    // Rust prints this text before it aborts on a failed allocation.
    if said.contains("memory allocation of ") {
        let gib = MAX_MEMORY_BYTES >> 30;
        return format!("that takes more than {gib} GiB of memory");
    }
    if ended_by(Signal::KILL) {
        let text = "the compiler was killed, as happens when the machine runs out of memory; `touch` the \
                    file to try again";
        return text.to_owned();
    }
    let mut lines = said.lines().rev().map(str::trim);
    match lines.find(|line| !line.is_empty() && !line.starts_with("note: ")) {
        Some(last) => format!("the compiler crashed ({status}): {last}"),
        None => format!("the compiler crashed ({status})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_without_an_answer_is_explained() {
        let by = |signal: Signal| ExitStatus::from_raw(signal.as_raw());
        let panicked = "thread 'main' panicked at src/lib.rs:1:1:\nno such register\nnote: run with \
                        `RUST_BACKTRACE=1`\n";
        for (status, said, expected) in [
            (by(Signal::XCPU), "", "more than 600 s of processor time"),
            (
                by(Signal::ABORT),
                "memory allocation of 4096 bytes failed\n",
                "more than 4 GiB of memory",
            ),
            (by(Signal::KILL), "", "the compiler was killed"),
            (by(Signal::SEGV), "", "the compiler crashed (signal: 11"),
            (
                ExitStatus::from_raw(101 << 8),
                panicked,
                "the compiler crashed (exit status: 101): no such register",
            ),
        ] {
            let text = what_happened(status, said);
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }

    #[tokio::test]
    async fn a_program_that_does_not_exist_is_no_fault_of_the_component() {
        let compiler = Compiler::new("/nowhere/compiler", &[]);
        let started = compiler.compile(&SandboxOptions::default(), b"", Urgency::Spare).await;
        assert_eq!(started.err().unwrap().kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn a_program_that_is_no_compiler_gives_no_code() {
        let compiler = Compiler::new("/bin/sh", &["-c", "echo out of order >&2; exit 3"]);
        let component = vec![0; 1 << 20];
        let started =
            compiler.compile(&SandboxOptions::default(), &component, Urgency::Spare).await;
        let reason = started.unwrap().err().unwrap();
        assert!(reason.ends_with("(exit status: 3): out of order"), "{reason}");
    }
}
