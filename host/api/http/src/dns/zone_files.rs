//! The import and the export of a zone's records as a file.

use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::header;
use portolan_access::Scope;
use portolan_api_types::Via;
use portolan_api_types::dns::{ROOT, RecordSpec, RecordsSpec, RecordsView};
use portolan_consensus::Revision;
use portolan_dns::ZoneName;
use portolan_types::message;
use portolan_zone_files::{
    CheckAnswer, CheckedImport, ExportFormat, FileImport, ImportContext, ImportOptions,
    ImportReport, WorkbookFormat, ZoneSets, from_specs, lacks_name_servers, name_servers, to_specs,
    write_table, write_zone_file,
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::computed::computed;
use crate::identity::Client;
use crate::json::read_exactly;
use crate::params::{Names, Params, set_etag};
use crate::preconditions::Preconditions;
use crate::replies::{Document, Found};
use crate::route::{Download, Route, route};
use crate::{ApiError, ApiState, Shared};

/// The size limit of an uploaded zone file. A table of 100,000 records takes about six megabytes. The command line
/// parses larger files itself.
const FILE_LIMIT: usize = 16 << 20;

#[inline]
pub(crate) fn routes() -> [Route; 2] {
    let at = |path: &str| route(format!("{ROOT}/zones/{{zone}}/{path}"), Scope::Dns);
    [
        at("import")
            .post(import, "Import records")
            .also(|it| it.takes_bytes(true))
            .also(|it| it.fails(&[422])),
        at("export").get(export, "Export records").that_downloads(Download::Export).also(|it| {
            it.answers::<RecordsView>(200);
            it.answers_with("text/plain");
            it.answers_with("text/csv");
            it.tags_its_answer();
        }),
    ]
}

/// The query of an export.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct ExportOptions {
    /// `zone`, `csv` or `json`.
    format: ExportFormat,
}

/// `POST /api/v1/dns/zones/{zone}/import`: the body is the file. The `ETag` of a dry run, sent as `If-Match`, ensures
/// that the import makes exactly the changes that the dry run has shown.
async fn import(
    State(state): Shared,
    Names(zone): Names,
    Params(options): Params<ImportOptions>,
    conditions: Preconditions,
    client: Client,
    request: Request,
) -> Found<ImportReport> {
    let bytes = read_exactly(request, FILE_LIMIT).await?;
    let records = &state.steering.catalogue.records;
    let current = records.get(&zone).await?;
    let (zone, revision) = (&current.zone, current.revision);
    conditions.check(Some(revision))?;
    let mut lacks_servers = false;
    if let Some(provider) = &current.provider {
        let binding = state.steering.catalogue.bindings.get(provider.as_str()).await?;
        lacks_servers = lacks_name_servers(&binding.plugin, binding.settings.get("ns"));
    }
    let file = read(zone.clone(), bytes, &client, options.clone(), lacks_servers).await?;
    let existing = computed(move || by_key(current.records)).await?;
    let checked = file.check(&existing, |records| check(&state, zone, records, revision));
    let CheckedImport { sets, report } = checked.await?;
    if options.dry_run {
        return Ok(Document(report, revision));
    }
    if let Some(first) = report.problems.first().filter(|_| !options.skip) {
        let (reason, count) = (&first.reason, report.problems.len());
        let text = message!(
            "api-nothing-changed-because-file-entries",
            "{reason}; nothing was changed, because {count} of the file's entries cannot be imported: \
             ?dry_run=true lists them, and ?skip=true leaves them out"
        );
        return Err(ApiError::invalid(text).at(first.place.as_str()));
    }
    if report.diff.changes.is_empty() {
        return Ok(Document(report, revision));
    }
    client.came_via(Via::Import);
    let stored = records.put(zone.as_str(), body(to_specs(&sets)), Some(revision), false);
    Ok(Document(report, stored.await?.revision))
}

async fn read(
    zone: ZoneName,
    bytes: Bytes,
    client: &Client,
    options: ImportOptions,
    lacks_name_servers: bool,
) -> Result<FileImport, ApiError> {
    if WorkbookFormat::of(&bytes) == Some(WorkbookFormat::Xls) {
        return Err(ApiError::invalid(message!(
            "api-xls-workbook-password",
            "this is an xls, or a workbook with a password; save it as xlsx or CSV, or import an xls with \
             `portolan dns zone import`"
        )));
    }
    client.reserve_for_file(&bytes).await?;
    let memory = client.memory.clone();
    let file = computed(move || {
        // Hold the memory reservation in the worker, which keeps running if the client disconnects.
        let _memory = memory;
        let context = ImportContext { lacks_name_servers, include: None };
        let file = FileImport::read_in(context, &zone, &bytes, &options);
        file.map_err(|error| {
            ApiError::invalid(message!("api-cannot-import-file", "cannot import the file: {error}"))
        })
    });
    file.await
}

async fn check(
    state: &ApiState,
    zone: &ZoneName,
    records: Vec<RecordSpec>,
    revision: Revision,
) -> CheckAnswer<ApiError> {
    let stored = &state.steering.catalogue.records;
    let tried = stored.try_put(zone.as_str(), body(records), Some(revision), true);
    match tried.await.map_err(ApiError::from) {
        Ok(view) => CheckAnswer::Accepted {
            unsupported: view.unsupported_types,
            attributes: view.attributes,
            refused: Vec::from_iter(view.refused.into_iter().map(|it| (it.key, it.reason))),
        },
        Err(error) => match &error.at {
            Some(at) => {
                let meaning = error.message.meaning().cloned();
                CheckAnswer::Refused(format!("{at}: {}", error.message), meaning, error)
            }
            None => CheckAnswer::Failed(error),
        },
    }
}

/// `GET /api/v1/dns/zones/{zone}/export`
async fn export(
    State(state): Shared,
    Names(zone): Names,
    Params(ExportOptions { format }): Params<ExportOptions>,
) -> Result<Response, ApiError> {
    let view = state.steering.catalogue.records.get(&zone).await?;
    let (zone, revision) = (view.zone.clone(), view.revision);
    let mut servers = Vec::new();
    if let (ExportFormat::Zone, Some(provider)) = (format, &view.provider) {
        let bindings = &state.steering.catalogue.bindings;
        let binding = bindings.get(provider.as_str()).await?;
        servers = name_servers(&zone, &binding.plugin, binding.settings.get("ns"));
    }
    let (extension, media_type) = match format {
        ExportFormat::Zone => ("zone", "text/plain; charset=utf-8"),
        ExportFormat::Csv => ("csv", "text/csv; charset=utf-8"),
        ExportFormat::Json => ("json", "application/json"),
    };
    let text = computed(move || {
        Ok(match format {
            ExportFormat::Zone => write_zone_file(&view.zone, &by_key(view.records)?, &servers),
            ExportFormat::Csv => write_table(&view.zone, &by_key(view.records)?),
            ExportFormat::Json => format!("{:#}\n", json!(view)),
        })
    });
    let text = text.await?;
    // Replace the slash that the name of a classless reverse zone contains, so that it is a valid file name.
    let name = format!("{}.{extension}", zone.as_str().replace('/', "_"));
    let headers = [
        (header::CONTENT_TYPE, media_type.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
    ];
    let mut response = (headers, text).into_response();
    set_etag(response.headers_mut(), revision);
    Ok(response)
}

fn by_key(records: Vec<RecordSpec>) -> Result<ZoneSets, ApiError> {
    from_specs(records).map_err(ApiError::internal)
}

fn body(records: Vec<RecordSpec>) -> Value {
    json!(RecordsSpec::from(records))
}
