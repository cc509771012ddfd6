//! The line sources (lists of IP networks with their ISP lines), as operators change and see them.

use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portolan_consensus::{ClusterKey, Consistency, Member, Worker};
use portolan_networks::{LineMatch, LineTable};
use portolan_types::{Message, Revision, Trouble, message, now_ms};
use serde_json::Value;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use url::Url;

use crate::line_data::current::Current;
use crate::line_data::download::Downloader;
use crate::line_data::error::LineDataError;
use crate::line_data::schedule::sweep_regularly;
use crate::line_data::source::{SOURCES, SPACE, Source, Subscription, Version, context};
use crate::line_data::spec::{
    DAY_MS, LineImport, LineSourceSpec, check_name, parse_url, read_options, shown_url,
};
use crate::line_data::store::change;
use crate::line_data::view::LineSourceView;

/// The imported mapping of IP networks to ISP lines on this member.
#[derive(Clone)]
pub struct LineData {
    pub(crate) member: Member,
    pub(crate) current: watch::Sender<Arc<Current>>,
    /// Publishes the table that maps IP addresses to ISP lines. The `current` channel contains the table too, but also
    /// notifies its subscribers of other changes.
    table: watch::Sender<Arc<LineTable>>,
    /// Held while the imported lists of networks are merged. Merging takes time and memory, so one task does it and the
    /// others wait for its result.
    refreshing: Arc<Mutex<()>>,
}

impl LineData {
    /// Creates a member's mapping of IP networks to ISP lines. It is empty until [`Self::load`] or [`Self::run`].
    pub fn new(member: Member) -> Arc<Self> {
        let current = Current::default();
        Arc::new(Self {
            member,
            table: watch::Sender::new(Arc::clone(&current.merged.table)),
            current: watch::Sender::new(Arc::new(current)),
            refreshing: Arc::default(),
        })
    }

    /// Returns a copy that accesses the store through the handle `member`. The copy shares the merged mapping of IP
    /// networks to ISP lines.
    #[must_use]
    pub(crate) fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), ..self.clone() }
    }

    /// Loads the mapping of IP networks to ISP lines from this member's local store, so that even its first DNS answers
    /// use the right lines.
    pub async fn load(&self) {
        // `refresh` fails only during shutdown.
        if let Err(error) = self.refresh(Consistency::Stale).await {
            tracing::debug!(%error, "line data cannot be read");
        }
    }

    /// Follows the store until `shutdown`, and downloads the lists of IP networks while this member leads.
    pub async fn run(self: Arc<Self>, downloader: Downloader, shutdown: CancellationToken) {
        let (this, downloader) = (&*self, &downloader);
        let follow = async {
            let mut changes = this.member.watch(SPACE, SOURCES, Revision::LATEST);
            loop {
                this.load().await;
                changes.changed().await;
            }
        };
        let lead = |term: CancellationToken, worker: Worker| async move {
            tokio::select! {
                () = term.cancelled() => {}
                () = this.download_when_due(downloader, &worker) => {}
                () = sweep_regularly(&this.member) => {}
            }
        };
        tokio::select! {
            () = follow => {}
            () = this.member.while_leading("line-data", shutdown, lead) => {}
        }
    }

    /// Subscribes to the table that maps every IP address to its ISP line.
    pub fn table(&self) -> watch::Receiver<Arc<LineTable>> {
        self.table.subscribe()
    }

    /// The problems of line sources (lists of IP networks): downloads that failed or are held back, and sources that
    /// cannot be read.
    pub fn troubles(&self) -> Vec<Trouble> {
        self.current().troubles()
    }

    /// The imported networks that contain an address, as this member knows them. The first one determines the address's
    /// ISP line.
    pub async fn matches(&self, address: IpAddr) -> Result<Vec<LineMatch>, LineDataError> {
        let current = self.refresh(Consistency::Stale).await?;
        compute(move || current.merged.matches(address)).await
    }

    /// Lists all line sources (lists of IP networks with their ISP lines) in the order of their priority.
    pub async fn list(&self) -> Result<Vec<LineSourceView>, LineDataError> {
        let current = self.refresh(Consistency::Linearizable).await?;
        let mut views =
            Vec::from_iter(current.sources.keys().filter_map(|name| current.view(name)));
        views.sort_by_key(|view| view.status.priority.unwrap_or(u32::MAX));
        Ok(views)
    }

    /// Returns the line source (list of IP networks with their ISP lines) with this name.
    pub async fn get(&self, name: &str) -> Result<LineSourceView, LineDataError> {
        let view = self.refresh(Consistency::Linearizable).await?.view(name);
        view.ok_or_else(|| LineDataError::NotFound(name.to_owned()))
    }

    /// Creates a line source (list of IP networks) or replaces its settings. Its networks stay in force until there are
    /// new ones.
    pub async fn put(
        &self,
        name: &str,
        body: Value,
        expected: Option<Revision>,
    ) -> Result<LineSourceView, LineDataError> {
        self.set(name, body, expected).await?;
        self.get(name).await
    }

    /// Creates or replaces the settings of a line source (a list of IP networks with their ISP lines). Unlike
    /// [`Self::put`], it does not read the result back. So it also works on a draft of the store, whose writes are not
    /// committed yet.
    pub async fn set(
        &self,
        name: &str,
        body: Value,
        expected: Option<Revision>,
    ) -> Result<(), LineDataError> {
        check_name(name)?;
        let spec = LineSourceSpec::parse(body)?;
        let decide = |old: Option<Source>| {
            let mut source = old.unwrap_or_default();
            let subscription = self.subscription(name, &spec, source.subscription.as_ref())?;
            if subscription != source.subscription {
                (source.held, source.attempt, source.is_due) = (None, None, subscription.is_some());
            }
            (source.priority, source.subscription) = (spec.priority, subscription);
            Ok(Some(source))
        };
        change(&self.member, name, expected, None, decide).await
    }

    /// Replaces the networks of a line source with those in a file. Creates the source if it does not exist.
    pub async fn import(
        &self,
        name: &str,
        file: Vec<u8>,
        import: &LineImport,
    ) -> Result<LineSourceView, LineDataError> {
        check_name(name)?;
        let options = read_options(import.line.as_ref(), import.invert)?;
        let networks = crate::line_data::reader::read(options, file).await.map_err(abnormal)?;
        let networks = networks.map_err(|error| LineDataError::invalid("body", error))?;
        let version = Version::of(&networks, now_ms());
        if version.count() == 0 {
            return Err(LineDataError::invalid(
                "body",
                message!("dns-file-no-networks", "the file has no networks"),
            ));
        }
        let decide = |old: Option<Source>| {
            let mut source = old.unwrap_or_default();
            if let Some(doubt) = source.doubt(&version).filter(|_| !import.force) {
                return Err(LineDataError::Conflict(message!(
                    "dns-file-may-cut-short",
                    "the file may be cut short: {doubt}; if that is meant, add `--force` (`?force=true`)"
                )));
            }
            source.priority = import.priority.or(source.priority);
            source.switch_to(version.clone());
            Ok(Some(source))
        };
        change(&self.member, name, None, Some((&version, &networks)), decide).await?;
        tracing::info!(source = name, networks = version.count(), "line data imported");
        self.get(name).await
    }

    /// Has the leader download a line source (list of IP networks) now.
    pub async fn request_download(&self, name: &str) -> Result<LineSourceView, LineDataError> {
        let request = |source: &mut Source| {
            source.is_due = true;
            source.subscription.is_some()
        };
        self.edit(name, request, &message!("dns-has-no-url", "has no URL")).await
    }

    /// Accepts a download that was held back as suspicious, and starts to use its networks.
    pub async fn accept(&self, name: &str) -> Result<LineSourceView, LineDataError> {
        let accept =
            |source: &mut Source| source.held.take().map(|it| source.switch_to(it)).is_some();
        self.edit(name, accept, &message!("dns-no-download-held", "has no download that is held"))
            .await
    }

    /// Discards a download that was held back as suspicious. The next download is judged like any other.
    pub async fn discard(&self, name: &str) -> Result<LineSourceView, LineDataError> {
        let discard = |source: &mut Source| source.held.take().is_some();
        self.edit(name, discard, &message!("dns-no-download-held", "has no download that is held"))
            .await
    }

    /// Deletes a line source (list of IP networks) with its stored networks.
    pub async fn delete(
        &self,
        name: &str,
        expected: Option<Revision>,
    ) -> Result<(), LineDataError> {
        let missing = || LineDataError::NotFound(name.to_owned());
        let key = format!("{SOURCES}{name}");
        self.member.get(SPACE, &key, Consistency::Linearizable).await?.ok_or_else(missing)?;
        let decide = |old: Option<Source>| old.map(|_| None).ok_or_else(missing);
        change(&self.member, name, expected, None, decide).await
    }

    /// Applies `edit` to the named source of ISP line data. `edit` returns `false` if the source lacks something that
    /// the change needs. The call then fails with a conflict error, whose text is `lack`.
    async fn edit(
        &self,
        name: &str,
        edit: impl Fn(&mut Source) -> bool + Sync,
        lack: &Message,
    ) -> Result<LineSourceView, LineDataError> {
        let decide = |old: Option<Source>| {
            let mut source = old.ok_or_else(|| LineDataError::NotFound(name.to_owned()))?;
            match edit(&mut source) {
                true => Ok(Some(source)),
                false => Err(LineDataError::Conflict(message!(
                    "dns-line-source",
                    "the line source {name} {lack}"
                ))),
            }
        };
        change(&self.member, name, None, None, decide).await?;
        self.get(name).await
    }

    pub(crate) fn current(&self) -> Arc<Current> {
        Arc::clone(&self.current.borrow())
    }

    /// Updates the merged mapping of IP networks to ISP lines from the store, if the store is newer.
    pub(crate) async fn refresh(
        &self,
        consistency: Consistency,
    ) -> Result<Arc<Current>, LineDataError> {
        // Read the committed store even if this handle works on a draft of uncommitted writes, because networks in a
        // draft must not take effect.
        let state = self.member.direct().state(consistency).await?;
        let _alone = self.refreshing.lock().await;
        let known = self.current();
        if known.revision >= state.revision() {
            return Ok(known);
        }
        let next = Arc::new(compute(move || known.next(&state)).await?);
        self.table.send_if_modified(|table| {
            let before = std::mem::replace(table, Arc::clone(&next.merged.table));
            !Arc::ptr_eq(&before, table)
        });
        self.current.send_replace(Arc::clone(&next));
        Ok(next)
    }

    /// Builds the settings for downloading a list of IP networks from an API request. An unchanged URL keeps its stored
    /// ciphertext, so that the result can be compared with the old settings.
    fn subscription(
        &self,
        name: &str,
        spec: &LineSourceSpec,
        old: Option<&Subscription>,
    ) -> Result<Option<Subscription>, LineDataError> {
        let Some(text) = &spec.url else {
            return Ok(None);
        };
        let url = parse_url(text)?;
        let is_same = |old: &&Subscription| {
            *text == shown_url(&old.origin) || self.unseal(name, old).is_ok_and(|it| it == url)
        };
        let sealed = match old.filter(is_same) {
            Some(old) => old.sealed.clone(),
            None if url.path() == "/set" && url.query().is_none() => {
                return Err(LineDataError::invalid(
                    "url",
                    message!("dns-masked-give", "is masked; give the whole URL"),
                ));
            }
            None => BASE64.encode(self.key()?.seal(&context(name), url.as_str().as_bytes())),
        };
        Ok(Some(Subscription {
            sealed,
            origin: url.origin().ascii_serialization(),
            interval_ms: spec.interval_ms.unwrap_or(DAY_MS),
            allow_private: spec.allow_private,
            line: spec.line.clone(),
            invert: spec.invert,
        }))
    }

    pub(crate) fn unseal(
        &self,
        name: &str,
        subscription: &Subscription,
    ) -> Result<Url, LineDataError> {
        let sealed = BASE64.decode(&subscription.sealed).unwrap_or_default();
        let plain = self.key()?.open(&context(name), &sealed).ok();
        let url = plain.and_then(|plain| Url::parse(str::from_utf8(&plain).ok()?).ok());
        let lost = message!(
            "dns-url-not-sealed-group-key",
            "the URL was not sealed with this group's key; give it again"
        );
        url.ok_or_else(|| LineDataError::Conflict(lost.to_owned()))
    }

    fn key(&self) -> Result<ClusterKey, LineDataError> {
        self.member.cluster_key().ok_or(LineDataError::Unavailable(
            message!("dns-member-not-given-cluster-key-yet", "this member has not been given the cluster key yet, which seals URLs; ask another member"),
        ))
    }
}

/// Runs work that may take a second on a thread that may block.
async fn compute<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, LineDataError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(abnormal)
}

fn abnormal(_: tokio::task::JoinError) -> LineDataError {
    LineDataError::Unavailable(message!(
        "dns-work-line-data-ended-abnormally",
        "the work on line data has ended abnormally"
    ))
}
