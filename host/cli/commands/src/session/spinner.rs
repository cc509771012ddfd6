//! Shows that a long step is still running.

use std::pin::pin;
use std::time::Duration;

use indicatif::ProgressBar;
use tokio::time::timeout;

/// Awaits `work`. From the first second on, a terminal shows `activity` and the time so far.
pub async fn with_spinner<T>(activity: &str, work: impl Future<Output = T>) -> T {
    let (mut work, spinner) = (pin!(work), ProgressBar::new_spinner());
    loop {
        if let Ok(result) = timeout(Duration::from_secs(1), &mut work).await {
            return result;
        }
        spinner.set_message(format!("{activity}: {} s", spinner.elapsed().as_secs()));
        spinner.tick();
    }
}
