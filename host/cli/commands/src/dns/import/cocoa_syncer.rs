//! Reads the description of a CocoaSyncer deployment (`POST /v1/getClusterInfo`).

use portolan_api_types::Call;
use portolan_api_types::client::{Client, Login};
use portolan_cocoa::wire::{ClusterInfo, NodeAnswer};
use reqwest::{Method, Url};
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::json;

use crate::ClientError;

/// Asks a node of CocoaSyncer (an earlier DNS failover tool) to describe its whole deployment.
pub(super) async fn cluster_info(
    from: Url,
    secret: &SecretString,
) -> Result<ClusterInfo, ClientError> {
    // Send no Portolan token, because the server is CocoaSyncer (an earlier DNS failover tool), not Portolan.
    let client = Client::new(&[from], &Login::default())?;
    // Build the body by hand: serializing a `NodeCall` would mask the secret that CocoaSyncer needs.
    let body = json!({"cocoaSecret": secret.expose_secret(), "cocoaBasic": {}});
    let call = Call::new(Method::POST, "/v1/getClusterInfo").with(&body);
    let answer: NodeAnswer = client.call(call).await?.read()?;
    let info = answer.cocoa_basic;
    // CocoaSyncer, the earlier DNS failover tool being imported from, answers `WAITING` when it has no configuration.
    // It also does so when it has services but only one node. So check whether the answer has content.
    let has_deployment = info.other_cocoa_syncer.iter().flatten().next().is_some()
        || info.cocoa_managed_service.iter().flatten().next().is_some();
    match answer.status_code {
        NodeAnswer::DONE => Ok(info),
        NodeAnswer::WAITING if has_deployment => Ok(info),
        NodeAnswer::WRONG_SECRET => Err(ClientError::Failed(
            "the node to import from refuses the secret (401); use the cocoaSecret of that node"
                .to_owned(),
        )),
        NodeAnswer::WAITING => Err(ClientError::Failed(
            "the node to import from has not received its deployment yet (201); use another node"
                .to_owned(),
        )),
        other => Err(ClientError::Failed(format!(
            "the node to import from answers with the code {other}"
        ))),
    }
}
