# Alert rules for Prometheus. docs/runbook.md has an entry for each.
#
# They expect one job for each group, with all its members, and a name that begins with "portolan".
groups:
  - name: portolan-members
    rules:
      - alert: PortolanNotScraped
        expr: max by (job) (up{job=~"portolan.*"}) == 0 or absent(up{job=~"portolan.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus reaches no member of a group, or has no job for Portolan."
          runbook: docs/runbook.md#portolannotscraped

      - alert: PortolanMemberDown
        expr: |
          up{job=~"portolan.*"} == 0 and on (job) up == 1
          # Members at an evacuated site may be down. The last scrape of an instance tells which member it is.
          unless on (job, instance) (
            last_over_time(portolan_member_info[7d]) and on (job, member) portolan_member_evacuated == 1
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus does not reach member {{ $labels.instance }}."
          runbook: docs/runbook.md#portolanmemberdown

      - alert: PortolanNoLeader
        expr: |
          min by (job) (portolan_trouble{kind="no-leader"}) > 0
          or max by (job) (portolan_trouble{kind="no-quorum"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader with a majority, so nothing can be changed."
          runbook: docs/runbook.md#portolannoleader

      - alert: PortolanDiverged
        expr: max by (job, kind) (portolan_trouble{kind="diverged"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Members of {{ $labels.job }} have different histories, and have stopped serving."
          runbook: docs/runbook.md#portolandiverged

      - alert: PortolanMemberUnavailable
        expr: |
          max by (job, kind) (portolan_trouble{kind=~"member-silent|member-behind|member-not-ready|member-removed|member-mix-up"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A member of {{ $labels.job }} takes no part in the group ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolanmemberunavailable

      - alert: PortolanLeaderFlapping
        expr: max by (job) (increase(portolan_raft_leader_changes_total[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} changed its leader more than 5 times in 15 minutes."
          runbook: docs/runbook.md#portolanleaderflapping

      - alert: PortolanRaftProfile
        expr: max by (job, kind) (portolan_trouble{kind="raft-profile"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The Raft timeouts of {{ $labels.job }} do not fit its network."
          runbook: docs/runbook.md#portolanraftprofile

      - alert: PortolanDiskFailing
        expr: max by (job, kind) (portolan_trouble{kind="disk"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A member of {{ $labels.job }} cannot write its data directory."
          runbook: docs/runbook.md#portolandiskfailing

      - alert: PortolanDiskSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(portolan_raft_log_fsync_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Log writes on {{ $labels.instance }} take more than 250 ms."
          runbook: docs/runbook.md#portolandiskslow

      - alert: PortolanStoreNearlyFull
        expr: max by (job, kind) (portolan_trouble{kind="store-nearly-full"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.job }} is more than 80 % full."
          runbook: docs/runbook.md#portolanstorenearlyfull

      - alert: PortolanStoreFull
        expr: max by (job, kind) (portolan_trouble{kind="store-full"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The store of {{ $labels.job }} is full, and refuses new keys, leases and locks."
          runbook: docs/runbook.md#portolanstorefull

      - alert: PortolanFilesRunningOut
        expr: process_open_fds{job=~"portolan.*"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80 % of its file descriptors."
          runbook: docs/runbook.md#portolanfilesrunningout

      - alert: PortolanRequestsFailing
        expr: |
          sum by (job, instance) (rate(portolan_http_requests_total{status=~"5..",route!="/readyz"}[5m]))
          / sum by (job, instance) (rate(portolan_http_requests_total{route!="/readyz"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers more than 5 % of its requests with 5xx."
          runbook: docs/runbook.md#portolanrequestsfailing

      - alert: PortolanCertificateEnding
        expr: max by (job, kind) (portolan_trouble{kind="member-certificate"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of a member of {{ $labels.job }} ends soon, or is refused."
          runbook: docs/runbook.md#portolancertificateending

      - alert: PortolanClockSkew
        expr: max by (job, kind) (portolan_trouble{kind="clock-skew"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The clock of a member of {{ $labels.job }} is wrong."
          runbook: docs/runbook.md#portolanclockskew

      - alert: PortolanBackupFailed
        expr: max by (job, kind) (portolan_trouble{kind="backup-failed"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A member of {{ $labels.job }} cannot write its backup."
          runbook: docs/runbook.md#portolanbackupfailed

      - alert: PortolanWebhookFailing
        expr: max by (job, kind) (portolan_trouble{kind="webhook-failing"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A webhook of {{ $labels.job }} does not get its messages."
          runbook: docs/runbook.md#portolanwebhookfailing

      - alert: PortolanWorkerFailing
        expr: max by (job, kind) (portolan_trouble{kind="worker-failing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Background work of the leader of {{ $labels.job }} keeps failing."
          runbook: docs/runbook.md#portolanworkerfailing

      - alert: PortolanUnknownTrouble
        expr: max by (job, kind) (portolan_trouble{kind="unknown"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} cannot tell what is in trouble."
          runbook: docs/runbook.md#portolanunknowntrouble

      - alert: PortolanPanicked
        expr: increase(portolan_panics_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A task panicked on {{ $labels.instance }}."
          runbook: docs/runbook.md#portolanpanicked

  - name: portolan-dns
    rules:
      - alert: PortolanServiceUnserved
        expr: max by (job, kind) (portolan_trouble{kind="service-unserved"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No site serves a service of {{ $labels.job }}, or some of its lines."
          runbook: docs/runbook.md#portolanserviceunserved

      - alert: PortolanPolicyFailed
        expr: max by (job, kind) (portolan_trouble{kind="policy-failed"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The steering policy of a service of {{ $labels.job }} fails, so the built-in rule decides."
          runbook: docs/runbook.md#portolanpolicyfailed

      - alert: PortolanSiteDown
        expr: max by (job, kind) (portolan_trouble{kind=~"site-down|service-down"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A site of {{ $labels.job }} fails its checks ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolansitedown

      - alert: PortolanSiteUnknown
        expr: max by (job, kind) (portolan_trouble{kind=~"site-unknown|address-unconfirmed"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The state or the address of a site of {{ $labels.job }} is unknown ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolansiteunknown

      - alert: PortolanZoneFailing
        expr: max by (job, kind) (portolan_trouble{kind="zone-failing"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A zone of {{ $labels.job }} cannot be read or changed, so its lines cannot move."
          runbook: docs/runbook.md#portolanzonefailing

      - alert: PortolanWrongAnswer
        expr: max by (job, kind) (portolan_trouble{kind=~"wrong-answer|dnssec-broken|change-failed"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Clients of {{ $labels.job }} do not get the desired records ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolanwronganswer

      - alert: PortolanNotVerified
        expr: max by (job, kind) (portolan_trouble{kind="not-verified"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The name servers of a zone of {{ $labels.job }} cannot be asked."
          runbook: docs/runbook.md#portolannotverified

      - alert: PortolanZoneBehind
        expr: >-
          time() - max by (job, zone) (portolan_dns_last_good_reconcile_timestamp_seconds) > 900
          and max by (job, zone) (portolan_dns_plan_changes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Zone {{ $labels.zone }} has not been in its desired state for 15 minutes."
          runbook: docs/runbook.md#portolanzonebehind

      - alert: PortolanZoneNeedsDecision
        expr: max by (job, kind) (portolan_trouble{kind=~"record-refused|zone-abandoned|lines-file|line-data|credentials-file"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A zone of {{ $labels.job }} waits for an operator ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolanzoneneedsdecision

      - alert: PortolanSurvivorMode
        expr: sum by (job, zone) (portolan_dns_survivor_lines) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A member steers zone {{ $labels.zone }} without a quorum."
          runbook: docs/runbook.md#portolansurvivormode

  - name: portolan-clusters
    rules:
      - alert: PortolanNodeDown
        expr: max by (job, namespace, cluster) (portolan_shards_nodes{state="down"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.namespace }}/{{ $labels.cluster }} does not answer."
          runbook: docs/runbook.md#portolannodedown

      - alert: PortolanFailover
        expr: |
          sum by (job, namespace, cluster) (
            increase(portolan_shards_events_total{kind="failover"}[10m]) > 0
            # The first failover creates the series, which is no increase. A gap in the scrapes does not count.
            or (
              portolan_shards_events_total{kind="failover"}
              unless portolan_shards_events_total{kind="failover"} offset 10m
              unless on (job, instance) up offset 10m == 0
            )
          )
        labels: {severity: info}
        annotations:
          summary: "A shard of {{ $labels.namespace }}/{{ $labels.cluster }} has a new master."
          runbook: docs/runbook.md#portolanfailover

      - alert: PortolanClusterNotProbed
        expr: time() - max by (job, namespace, cluster) (portolan_shards_last_probe_timestamp_seconds) > 180
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.cluster }} is not probed, so a failed master is not replaced."
          runbook: docs/runbook.md#portolanclusternotprobed

      - alert: PortolanReplicaUnfit
        expr: max by (job, kind) (portolan_trouble{kind=~"replica-behind|needs-resync"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A replica that {{ $labels.job }} manages cannot take over ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolanreplicaunfit

      - alert: PortolanWritesLost
        expr: max by (job, kind) (portolan_trouble{kind="writes-lost"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "A master that {{ $labels.job }} manages has lost acknowledged writes."
          runbook: docs/runbook.md#portolanwriteslost

      - alert: PortolanShardUnwritable
        expr: max by (job, kind) (portolan_trouble{kind="shard-unwritable"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A shard that {{ $labels.job }} manages takes no writes."
          runbook: docs/runbook.md#portolanshardunwritable

      - alert: PortolanFailoverBlocked
        expr: max by (job, kind) (portolan_trouble{kind="failover-blocked"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A failover would not work in a cluster that {{ $labels.job }} manages."
          runbook: docs/runbook.md#portolanfailoverblocked

      - alert: PortolanTopologyConflict
        expr: max by (job, kind) (portolan_trouble{kind="version-conflict"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node has a newer topology than the store of {{ $labels.job }}."
          runbook: docs/runbook.md#portolantopologyconflict

      - alert: PortolanMigrationStuck
        expr: max by (job, kind) (portolan_trouble{kind=~"migration-stalled|migration-failed"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A migration of {{ $labels.job }} makes no progress ({{ $labels.kind }})."
          runbook: docs/runbook.md#portolanmigrationstuck

      - alert: PortolanClusterCertificateEnding
        expr: max by (job, kind) (portolan_trouble{kind="cluster-certificate"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of a cluster that {{ $labels.job }} manages ends soon, or has ended."
          runbook: docs/runbook.md#portolanclustercertificateending

      - alert: PortolanClusterUneven
        expr: max by (job, kind) (portolan_trouble{kind=~"spread-needed|no-replica|balancing-stopped"}) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "The masters, replicas or load of a cluster of {{ $labels.job }} are uneven."
          runbook: docs/runbook.md#portolanclusteruneven

      - alert: PortolanSiteUndefined
        expr: max by (job, kind) (portolan_trouble{kind="site-undefined"}) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "A cluster of {{ $labels.job }} names a site that DNS steering does not have."
          runbook: docs/runbook.md#portolansiteundefined

      - alert: PortolanSentinelRefusing
        expr: |
          portolan_sentinel_has_quorum == 0
          unless on (job, instance) (portolan_member_info and on (job, member) portolan_member_evacuated == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The Sentinel port of {{ $labels.instance }} names no masters."
          runbook: docs/runbook.md#portolansentinelrefusing

      - alert: PortolanSentinelNearlyFull
        expr: portolan_sentinel_connections / portolan_sentinel_max_connections > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The Sentinel port of {{ $labels.instance }} uses more than 80 % of its connections."
          runbook: docs/runbook.md#portolansentinelnearlyfull

  - name: portolan-sites
    rules:
      - alert: PortolanSiteAtRisk
        expr: max by (job, site) (portolan_site_risks) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Site {{ $labels.site }} cannot be lost safely."
          runbook: docs/runbook.md#portolansiteatrisk

      - alert: PortolanSitePlanFailed
        expr: max by (job, kind) (portolan_trouble{kind="site-plan-failed"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "An evacuation or a return in {{ $labels.job }} has stopped at a failed step."
          runbook: docs/runbook.md#portolansiteplanfailed

      - alert: PortolanSiteApprovalWaiting
        expr: max by (job, kind) (portolan_trouble{kind="site-approval"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "An evacuation or a return in {{ $labels.job }} waits for an approval."
          runbook: docs/runbook.md#portolansiteapprovalwaiting

      - alert: PortolanSitePlanPaused
        expr: max by (job, kind) (portolan_trouble{kind="site-plan-paused"}) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "An evacuation or a return in {{ $labels.job }} is still paused."
          runbook: docs/runbook.md#portolansiteplanpaused

      - alert: PortolanSiteWindowFailed
        expr: max by (job, kind) (portolan_trouble{kind="site-window-failed"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "A scheduled evacuation, drain or drill in {{ $labels.job }} has not succeeded."
          runbook: docs/runbook.md#portolansitewindowfailed

      - alert: PortolanSiteHookFailed
        expr: max by (job, kind) (portolan_trouble{kind="site-hook-failed"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "After the loss of a site in {{ $labels.job }}, a hook has failed."
          runbook: docs/runbook.md#portolansitehookfailed

      - alert: PortolanResourceDown
        expr: max by (job, kind) (portolan_trouble{kind="resource-down"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A site resource in {{ $labels.job }} has no active instance."
          runbook: docs/runbook.md#portolanresourcedown

      - alert: PortolanResourceDegraded
        expr: max by (job, kind) (portolan_trouble{kind="resource-degraded"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A site resource in {{ $labels.job }} cannot be observed, or has an instance that is not as it should be."
          runbook: docs/runbook.md#portolanresourcedegraded

  - name: portolan-plugins
    rules:
      - alert: PortolanPluginFailed
        expr: max by (job, kind) (portolan_trouble{kind="plugin-failed"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A plugin of {{ $labels.job }} does not run."
          runbook: docs/runbook.md#portolanpluginfailed

      - alert: PortolanPluginRetired
        expr: max by (job, kind) (portolan_trouble{kind="plugin-retired"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A plugin that {{ $labels.job }} uses was built for an interface that this release no longer has."
          runbook: docs/runbook.md#portolanpluginretired

      - alert: PortolanPluginSuspended
        expr: |
          max by (job, plugin, binding, function) (
            # A former leader keeps its last value, because it makes no further calls.
            portolan_plugin_breaker_open and on (job, instance) portolan_raft_is_leader == 1
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.function }} of plugin {{ $labels.plugin }} keeps failing for {{ $labels.binding }}."
          runbook: docs/runbook.md#portolanpluginsuspended

      - alert: PortolanPluginsDiffer
        expr: max by (job, kind) (portolan_trouble{kind="plugins-differ"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The members of {{ $labels.job }} have different plugins."
          runbook: docs/runbook.md#portolanpluginsdiffer

      - alert: PortolanPluginHeld
        expr: max by (job, kind) (portolan_trouble{kind="plugin-held"}) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "A new version of a plugin of {{ $labels.job }} waits to be accepted."
          runbook: docs/runbook.md#portolanpluginheld
