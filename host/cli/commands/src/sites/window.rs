//! `portolan site window`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use portolan_api_types::resource::{NoOptions, Resource as _};
use portolan_api_types::sites::{WindowList, WindowResource};
use portolan_site_model::{Order, WindowAction, WindowView};
use serde_json::{Value, json};

use crate::duration::milliseconds;
use crate::resource::{self, Fields, given};
use crate::session::table::{labelled_table, or_empty, time};
use crate::session::{ClientError, Session};
use crate::sites::edit::{require, set, take};
use crate::sites::flags::{optional, word};
use crate::sites::layout::span;

/// The subcommands of `portolan site window`.
#[derive(Debug, Subcommand)]
pub enum WindowCommand {
    /// Show all maintenance windows, and when each opens next
    List,
    /// Show a window
    Show {
        /// The maintenance window
        name: String,
    },
    /// Create or change a window; what is not given stays the same
    Set {
        /// The maintenance window
        name: String,
        #[command(flatten)]
        changes: Box<WindowChanges>,
        /// The whole window as JSON, from a file or, with -, from stdin
        #[arg(long, value_name = "FILE|-", conflicts_with = "WindowChanges")]
        file: Option<PathBuf>,
    },
    /// Delete a window
    Delete {
        /// The maintenance window
        name: String,
    },
}

/// The flags that set the fields of a site's maintenance window.
#[derive(Debug, Args)]
pub struct WindowChanges {
    /// The site that the window takes out of service
    #[arg(long)]
    site: Option<String>,
    /// `evacuate` moves everything away from the site, `drain` moves only its ISP lines, and `drill` moves everything
    /// away and back
    #[arg(long, value_name = "evacuate|drain|drill", value_parser = word::<WindowAction>)]
    action: Option<WindowAction>,
    /// The time of a one-off window, such as '2031-03-09 02:00'
    #[arg(long, value_name = "TIME", conflicts_with = "cron")]
    at: Option<String>,
    /// The cron schedule of a recurring window, such as '0 2 * * SUN'
    #[arg(long, value_name = "SCHEDULE")]
    cron: Option<String>,
    /// The time zone of --at or --cron, such as Asia/Shanghai or UTC
    #[arg(long, value_name = "NAME")]
    time_zone: Option<String>,
    /// How long the site stays evacuated; if omitted, a drill brings it back at once, and other actions leave that to
    /// you
    #[arg(long, value_name = "DURATION|none", value_parser = optional("none", milliseconds))]
    duration: Option<Value>,
    /// The site that takes over [default: the next by priority]
    #[arg(long, value_name = "SITE|none", value_parser = optional("none", str::parse::<String>))]
    to: Option<Value>,
    /// What moves first [default: traffic-first]
    #[arg(long, value_name = "traffic-first|data-first", value_parser = word::<Order>)]
    order: Option<Order>,
}

impl WindowCommand {
    pub(crate) async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<WindowResource>(session, table).await,
            Self::Show { name } => {
                let text = |view| labelled_table([row(&view)], session.width());
                session.query(WindowResource::get(&name), text).await
            }
            Self::Set { name, changes, file } => {
                let change = |mut view| changes.apply(take(&mut view, "window"));
                set::<WindowResource>(session, &name, file.as_deref(), change).await
            }
            Self::Delete { name } => {
                resource::delete::<WindowResource>(session, &name, NoOptions {}).await
            }
        }
    }
}

impl WindowChanges {
    fn apply(self, mut window: Fields) -> Result<Fields, ClientError> {
        if self.at.is_some() || self.cron.is_some() {
            window.retain(|field, _| field != "at" && field != "cron");
        }
        window.extend(given([
            ("site", self.site.map(Value::from)),
            ("action", self.action.map(|it| json!(it))),
            ("at", self.at.map(Value::from)),
            ("cron", self.cron.map(Value::from)),
            ("time_zone", self.time_zone.map(Value::from)),
            ("duration_ms", self.duration),
            ("to", self.to),
            ("order", self.order.map(|it| json!(it))),
        ]));
        let has = |field: &str| window.contains_key(field);
        let needed = [
            ("--site", has("site")),
            ("--action", has("action")),
            ("--at or --cron", has("at") || has("cron")),
            ("--time-zone", has("time_zone")),
        ];
        require("window", needed).map(|()| window)
    }
}

fn table(list: &WindowList, width: Option<u16>) -> String {
    labelled_table(list.windows.iter().map(row), width)
}

fn row(view: &WindowView) -> [(&'static str, String); 10] {
    let window = &view.window;
    [
        ("NAME", window.name.clone()),
        ("ACTION", window.action.to_string()),
        ("SITE", window.site.clone()),
        ("TO", or_empty(window.to.as_ref())),
        ("ORDER", or_empty(window.order)),
        ("OPENS", or_empty(window.at.as_ref().or(window.cron.as_ref()))),
        ("TIME ZONE", window.time_zone.clone()),
        ("FOR", or_empty(window.duration_ms.map(span))),
        ("NEXT", view.next_ms.map_or_else(|| "never".to_owned(), time)),
        ("LAST PLAN", or_empty(view.last_plan)),
    ]
}
