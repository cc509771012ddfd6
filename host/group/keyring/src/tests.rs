//! Tests of key rotation in a group with one member.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portolan_consensus::documents::{Document, Documents, encode};
use portolan_consensus::testing::start_ready;
use portolan_consensus::{ClusterKey, Consistency, Space, Txn, key_file};
use portolan_types::Message;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::{KeyOptions, KeyStatus, Keyring, KeyringError, Sealed, SealedDocuments, Secrets};

/// An account with a secret.
#[derive(Debug, Serialize, Deserialize)]
struct Account {
    secret: String,
}

impl Document for Account {}

impl Sealed for Account {
    const SPACE: Space = Space::Steering;
    const PREFIX: &'static str = "account/";

    fn visit(&mut self, name: &str, secrets: &mut Secrets<'_>) {
        let what = || Message::verbatim(format!("the secret of {name}"));
        secrets.visit(what, name, &mut self.secret);
    }
}

const DOCUMENTS: [SealedDocuments; 1] = [SealedDocuments::of::<Account>()];

fn sealed(key: &ClusterKey, name: &str) -> Account {
    Account { secret: BASE64.encode(key.seal(name, b"hunter2")) }
}

async fn done(keyring: &Keyring) -> KeyStatus {
    for _ in 0..600 {
        let status = keyring.status().await.unwrap();
        if status.rotation.is_none() && status.rotated_ms.is_some() {
            return status;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("still {:?}", keyring.status().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_seals_every_secret_again_and_drops_the_old_key() {
    let data = tempfile::tempdir().unwrap();
    let member = start_ready(data.path()).await;
    let old = key_file::read(data.path()).unwrap();
    let lost = ClusterKey::random();
    for (key, name) in [(&old, "a"), (&old, "b"), (&lost, "c")] {
        let (place, document) = (format!("account/{name}"), encode(&sealed(key, name)));
        let txn = Txn::new().put(Space::Steering, place, document);
        member.txn(txn).await.unwrap();
    }
    let options = KeyOptions { keep_old_ms: 0 };
    let keyring = Keyring::new(member.clone(), DOCUMENTS.to_vec(), options);
    let before = keyring.status().await.unwrap();
    assert_eq!((before.secrets, before.outdated), (3, 0));
    assert_eq!(before.locked, ["the secret of c"]);
    assert_eq!((before.keys, before.rotation), (old.ids(), None));

    let nobody = BTreeSet::new();
    keyring.rotate(&nobody).await.unwrap();
    let again = keyring.rotate(&nobody).await.unwrap_err();
    assert!(matches!(again, KeyringError::InProgress), "{again}");
    let stranger = keyring.rotate(&[7].into()).await.unwrap_err();
    assert!(matches!(stranger, KeyringError::NotAMember(7)));
    let stop = CancellationToken::new();
    let running = tokio::spawn(Arc::clone(&keyring).run(stop.clone()));
    let after = done(&keyring).await;
    assert_eq!((after.secrets, after.outdated), (3, 0));
    assert_eq!(after.locked, ["the secret of c"]);

    let new = key_file::read(data.path()).unwrap();
    assert_eq!(new.ids(), after.keys);
    assert!(new.ids().len() == 1 && new.ids() != old.ids());
    assert_eq!(member.cluster_key().unwrap().ids(), new.ids());
    let documents = Documents::new(member.clone(), Space::Steering);
    for name in ["a", "b"] {
        let key = format!("account/{name}");
        let account = documents.load::<Account>(&key, Consistency::Linearizable);
        let account = account.await.unwrap().unwrap().document;
        let secret = BASE64.decode(account.secret).unwrap();
        assert_eq!(&*new.open(name, &secret).unwrap(), b"hunter2");
    }
    stop.cancel();
    running.await.unwrap();
    member.lifecycle().shutdown().await.unwrap();
}
