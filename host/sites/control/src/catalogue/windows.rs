//! Scheduled evacuations, drains and drills.

use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::Revision;
use portolan_consensus::documents::Stored;
use portolan_site_model::{SitesError, Window, WindowView};
use portolan_types::{Document, message, now_ms};
use serde::{Deserialize, Serialize};

use super::{NamedDocument, check_site, delete, find, put, view};
use crate::sites::Sites;

/// A maintenance window of a site, with how far its schedule has been carried out.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScheduledWindow {
    pub(crate) window: Window,
    /// The maintenance window opens next at the first scheduled time after this timestamp, which is in milliseconds
    /// since 1970.
    pub(crate) after_ms: u64,
    pub(crate) last_plan: Option<u64>,
}

impl Document for ScheduledWindow {}

impl NamedDocument for ScheduledWindow {
    const KEYS: &'static str = "sites/windows/";
    const KIND: &'static str = "window";
}

impl From<ScheduledWindow> for WindowView {
    fn from(scheduled: ScheduledWindow) -> Self {
        Self {
            next_ms: scheduled.window.next_after(scheduled.after_ms).unwrap_or_default(),
            window: scheduled.window,
            last_plan: scheduled.last_plan,
        }
    }
}

/// The maintenance windows of all sites.
pub struct Windows<'a>(&'a Sites);

impl Sites {
    /// The scheduled windows for evacuations, drains and drills.
    pub fn windows(&self) -> Windows<'_> {
        Windows(self)
    }
}

impl Windows<'_> {
    /// All maintenance windows, by name.
    pub async fn list(&self) -> Result<Vec<Stored<WindowView>>, SitesError> {
        let all = self.0.store.list::<ScheduledWindow>(ScheduledWindow::KEYS, Linearizable).await?;
        Ok(all.into_iter().map(view).collect())
    }

    /// The maintenance window with this name.
    pub async fn show(&self, name: &str) -> Result<Stored<WindowView>, SitesError> {
        find::<ScheduledWindow>(&self.0.store, name).await.map(view)
    }

    /// Creates or replaces a maintenance window. An evacuation that the window has already started ends as it was
    /// planned.
    pub async fn set(
        &self,
        window: Window,
        if_match: Option<Revision>,
    ) -> Result<Stored<WindowView>, SitesError> {
        window.check()?;
        check_site(self.0, "site", Some(&window.site)).await?;
        check_site(self.0, "to", window.to.as_deref()).await?;
        let stored =
            put(&self.0.store, &window.name, if_match, |before: Option<&ScheduledWindow>| {
                if let Some(same) = before.filter(|it| it.window == window) {
                    return Ok(same.clone());
                }
                let after_ms = now_ms();
                // Accept a past maintenance window from desired-state files: they keep windows that are over, and must
                // still apply to a new group.
                if window.next_after(after_ms)?.is_none() && !self.0.takes_files {
                    return Err(SitesError::invalid(
                        "at",
                        message!(
                            "site-has-passed-in",
                            "has passed in {time_zone}",
                            time_zone = window.time_zone
                        ),
                    ));
                }
                Ok(ScheduledWindow { window: window.clone(), after_ms, last_plan: None })
            });
        stored.await.map(view)
    }

    /// Deletes a maintenance window. An evacuation that the window has already started ends as it was planned.
    pub async fn delete(&self, name: &str, if_match: Option<Revision>) -> Result<(), SitesError> {
        delete::<ScheduledWindow>(&self.0.store, name, if_match).await
    }
}
