# For each alert, an hour of series that leave it quiet, and an hour after which it fires. Values are in promtool's
# notation, one a minute. Series belong to member m1 unless they name another, and m1 is up unless they say otherwise.

- alert: PortolanNotScraped
  series:
    up: {quiet: "1x60", firing: "0x60"}

- alert: PortolanMemberDown
  series:
    up{instance="m2"}: {quiet: "1x60", firing: "0x60"}

# Only the members at the evacuated site may be down, long after their last scrape.
- alert: PortolanMemberDown
  series:
    up{instance="m2"}: {quiet: "1x5 0x54", firing: "1x5 0x54"}
    portolan_member_info{instance="m2",member="2"}: {quiet: "1x5 stale", firing: "1x5 stale"}
    portolan_member_evacuated{member="2"}: {quiet: "1x60", firing: "0x60"}
    portolan_member_evacuated{member="3"}: {quiet: "0x60", firing: "1x60"}
    portolan_trouble{kind="site-evacuated"}: {quiet: "1x60", firing: "1x60"}

- alert: PortolanNoLeader
  series:
    portolan_trouble{kind="no-leader"}: {quiet: "1x60", firing: "1x60"}
    portolan_trouble{kind="no-leader",instance="m2"}: {quiet: "0x60", firing: "1x60"}

# A moment without a quorum is not reported.
- alert: PortolanNoLeader
  series:
    portolan_trouble{kind="no-quorum"}: {quiet: "0x59 1", firing: "1x60"}

- alert: PortolanDiverged
  series:
    portolan_trouble{kind="diverged"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanMemberUnavailable
  series:
    portolan_trouble{kind="member-mix-up"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanLeaderFlapping
  series:
    portolan_raft_leader_changes_total: {quiet: "1x50 4x10", firing: "0+1x60"}

- alert: PortolanRaftProfile
  series:
    portolan_trouble{kind="raft-profile"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanDiskFailing
  series:
    portolan_trouble{kind="disk"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanDiskSlow
  series:
    portolan_raft_log_fsync_seconds_bucket{le="0.25"}: {quiet: "0+100x60", firing: "0+90x60"}
    portolan_raft_log_fsync_seconds_bucket{le="1"}: {quiet: "0+100x60", firing: "0+100x60"}
    portolan_raft_log_fsync_seconds_bucket{le="+Inf"}: {quiet: "0+100x60", firing: "0+100x60"}

- alert: PortolanStoreNearlyFull
  series:
    portolan_trouble{kind="store-nearly-full"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanStoreFull
  series:
    portolan_trouble{kind="store-full"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanFilesRunningOut
  series:
    process_open_fds: {quiet: "790x60", firing: "810x60"}
    process_max_fds: {quiet: "1000x60", firing: "1000x60"}

- alert: PortolanRequestsFailing
  series:
    portolan_http_requests_total{route="/write",status="200"}: {quiet: "0+100x60", firing: "0+100x60"}
    portolan_http_requests_total{route="/write",status="503"}: {quiet: "0+4x60", firing: "0+7x60"}
    portolan_http_requests_total{route="/readyz",status="503"}: {quiet: "0+50x60", firing: "0x60"}

- alert: PortolanCertificateEnding
  series:
    portolan_trouble{kind="member-certificate"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanClockSkew
  series:
    portolan_trouble{kind="clock-skew"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanBackupFailed
  series:
    portolan_trouble{kind="backup-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanWebhookFailing
  series:
    portolan_trouble{kind="webhook-failing"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanWorkerFailing
  series:
    portolan_trouble{kind="worker-failing"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanUnknownTrouble
  series:
    portolan_trouble{kind="unknown"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPanicked
  series:
    portolan_panics_total: {quiet: "1x60", firing: "0x55 1x5"}

- alert: PortolanServiceUnserved
  series:
    portolan_trouble{kind="service-unserved"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPolicyFailed
  series:
    portolan_trouble{kind="policy-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSiteDown
  series:
    portolan_trouble{kind="service-down"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSiteUnknown
  series:
    portolan_trouble{kind="address-unconfirmed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanZoneFailing
  series:
    portolan_trouble{kind="zone-failing"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanWrongAnswer
  series:
    portolan_trouble{kind="wrong-answer"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanNotVerified
  series:
    portolan_trouble{kind="not-verified"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanZoneBehind
  series:
    portolan_dns_last_good_reconcile_timestamp_seconds{zone="a.test"}: {quiet: "0+60x60", firing: "1800x60"}
    portolan_dns_plan_changes{zone="a.test"}: {quiet: "1x60", firing: "1x60"}

- alert: PortolanZoneNeedsDecision
  series:
    portolan_trouble{kind="zone-abandoned"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSurvivorMode
  series:
    portolan_dns_survivor_lines{zone="a.test",state="held"}: {quiet: "0x60", firing: "2x60"}

- alert: PortolanNodeDown
  series:
    portolan_shards_nodes{namespace="shop",cluster="cart",state="down"}: {quiet: "0x60", firing: "1x60"}
    portolan_shards_nodes{namespace="shop",cluster="cart",state="up"}: {quiet: "2x60", firing: "1x60"}
    portolan_trouble{kind="node-drained"}: {quiet: "1x60", firing: "0x60"}

- alert: PortolanFailover
  series:
    portolan_shards_events_total{namespace="shop",cluster="cart",kind="failover"}: {quiet: "1x60", firing: "1x55 2x5"}

# The first failover counts, and a series that returns after failed scrapes does not.
- alert: PortolanFailover
  series:
    portolan_shards_events_total{namespace="shop",cluster="cart",kind="failover"}: {quiet: "1x40 _x14 1x5", firing: "_x55 1x5"}
    up: {quiet: "1x40 0x13 1x5", firing: "1x60"}

- alert: PortolanClusterNotProbed
  series:
    portolan_shards_last_probe_timestamp_seconds{namespace="shop",cluster="cart"}: {quiet: "0+60x60", firing: "3000x60"}

- alert: PortolanReplicaUnfit
  series:
    portolan_trouble{kind="needs-resync"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanWritesLost
  series:
    portolan_trouble{kind="writes-lost"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanShardUnwritable
  series:
    portolan_trouble{kind="shard-unwritable"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanFailoverBlocked
  series:
    portolan_trouble{kind="failover-blocked"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanTopologyConflict
  series:
    portolan_trouble{kind="version-conflict"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanMigrationStuck
  series:
    portolan_trouble{kind="migration-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanClusterCertificateEnding
  series:
    portolan_trouble{kind="cluster-certificate"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanClusterUneven
  series:
    portolan_trouble{kind="spread-needed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSiteUndefined
  series:
    portolan_trouble{kind="site-undefined"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSentinelRefusing
  series:
    portolan_sentinel_has_quorum: {quiet: "1x59 0", firing: "0x60"}

- alert: PortolanSentinelRefusing
  series:
    portolan_sentinel_has_quorum{instance="m2"}: {quiet: "0x60", firing: "0x60"}
    portolan_member_info{instance="m2",member="2"}: {quiet: "1x60", firing: "1x60"}
    portolan_member_evacuated{member="2"}: {quiet: "1x60", firing: "0x60"}

- alert: PortolanSentinelNearlyFull
  series:
    portolan_sentinel_connections: {quiet: "790x60", firing: "810x60"}
    portolan_sentinel_max_connections: {quiet: "1000x60", firing: "1000x60"}

- alert: PortolanSiteAtRisk
  series:
    portolan_site_risks{site="sh"}: {quiet: "0x55 2x4", firing: "2x60"}
    portolan_site_risks{site="bj"}: {quiet: "0x60", firing: "0x60"}

- alert: PortolanSitePlanFailed
  series:
    portolan_trouble{kind="site-plan-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSiteApprovalWaiting
  series:
    portolan_trouble{kind="site-approval"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSitePlanPaused
  series:
    portolan_trouble{kind="site-plan-paused"}: {quiet: "0x40 1x19", firing: "1x60"}

- alert: PortolanSiteWindowFailed
  series:
    portolan_trouble{kind="site-window-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanSiteHookFailed
  series:
    portolan_trouble{kind="site-hook-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanResourceDown
  series:
    portolan_trouble{kind="resource-down"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanResourceDegraded
  series:
    portolan_trouble{kind="resource-degraded"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPluginFailed
  series:
    portolan_trouble{kind="plugin-failed"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPluginRetired
  series:
    portolan_trouble{kind="plugin-retired"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPluginSuspended
  series:
    portolan_plugin_breaker_open{plugin="p",binding="b",function="f"}: {quiet: "1x60", firing: "1x60"}
    portolan_raft_is_leader: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPluginsDiffer
  series:
    portolan_trouble{kind="plugins-differ"}: {quiet: "0x60", firing: "1x60"}

- alert: PortolanPluginHeld
  series:
    portolan_trouble{kind="plugin-held"}: {quiet: "0x60", firing: "1x60"}
