//! Counts and logs panics. A panic ends its task, and also the daemon if that task is one of its main parts.

use std::any::Any;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic;

use prometheus::{IntCounter, Registry};

/// Installs a panic hook that counts panics in `portolan_panics_total` and logs them.
pub fn install(registry: &Registry) -> Result<(), prometheus::Error> {
    let counter = IntCounter::new(
        "portolan_panics_total",
        "Panics. Each ended one task and is a defect: the log names its place.",
    )?;
    registry.register(Box::new(counter.clone()))?;
    panic::set_hook(Box::new(move |info| {
        if is_end_of_runtime(info.payload()) {
            return;
        }
        counter.inc();
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        let backtrace = Backtrace::capture();
        let backtrace = (backtrace.status() == BacktraceStatus::Captured).then_some(backtrace);
        tracing::error!(
            place,
            thread = std::thread::current().name().unwrap_or("unnamed"),
            backtrace = backtrace.map(tracing::field::display),
            "a task panicked: {}",
            message(info.payload())
        );
    }));
    Ok(())
}

/// Whether a panic is Tokio's report of a runtime that has shut down. It occurs harmlessly when the daemon exits with
/// requests under way: a task waits for a timer of another runtime, which ends just before the task is dropped.
fn is_end_of_runtime(payload: &(dyn Any + Send)) -> bool {
    message(payload) == "A Tokio 1.x context was found, but it is being shutdown."
}

fn message(payload: &(dyn Any + Send)) -> &str {
    payload
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("without a message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_ends_its_task_alone_and_is_counted() {
        let registry = Registry::new();
        install(&registry).unwrap();
        let ended = tokio::spawn(async { panic!("on purpose") }).await;
        let _ = panic::take_hook();
        assert!(ended.unwrap_err().is_panic());
        let family =
            registry.gather().into_iter().find(|family| family.name() == "portolan_panics_total");
        assert_eq!(family.unwrap().get_metric()[0].get_counter().get_value(), 1.0);
    }

    #[test]
    fn a_timer_whose_runtime_has_ended_is_no_defect() {
        let [ended, other] = [(); 2].map(|()| crate::runtimes::store(1).unwrap());
        let timer = {
            let _entered = ended.enter();
            tokio::time::sleep(std::time::Duration::from_secs(60))
        };
        drop(ended);
        let panic = other.block_on(other.spawn(timer)).unwrap_err();
        assert!(is_end_of_runtime(&*panic.into_panic()));
        assert!(!is_end_of_runtime(&"index out of bounds"));
    }

    #[test]
    fn a_panic_message_is_read_from_str_and_string_payloads() {
        assert_eq!(message(&"text"), "text");
        assert_eq!(message(&String::from("owned")), "owned");
        assert_eq!(message(&5), "without a message");
    }
}
