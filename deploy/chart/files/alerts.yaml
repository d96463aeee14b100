# Prometheus alerting rules. Add this file to `rule_files`, or set prometheusRule.enabled in the
# Helm chart. Each `runbook` annotation points to the alert's runbook in the manual.
#
# The thresholds assume the default configuration. Adjust them if you change
# keys.refresh_interval or signing.queue_max.
#
# Most series do not exist until their first event occurs, so increase() misses that event.
# The clause `or x > 0 unless x offset 10m` catches it.
#
# Replicas that have the same job and namespace labels are treated as one deployment.
groups:
  - name: Tokens
    rules:
      - alert: SignetGone
        expr: |
          group by (namespace, job) (max_over_time(signet_canary_up[1d])) unless on (namespace, job) signet_canary_up
          or absent_over_time(signet_canary_up[1d])
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'No Signet replica is reporting metrics'
          description: 'Either all replicas are down and no tokens are being issued, or Prometheus cannot scrape them and the other Signet alerts cannot fire.'
          runbook: docs/operate/alerts.md#signetgone
      - alert: SignetReplicaDown
        expr: |
          up == 0 and on (namespace, job) max_over_time(signet_canary_up[1d])
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} is down or cannot be scraped'
          description: 'The remaining replicas may be carrying its load, with less redundancy.'
          runbook: docs/operate/alerts.md#signetreplicadown
      - alert: SignetCannotSign
        expr: |
          signet_canary_up == 0 or time() - signet_canary_last_success_timestamp_seconds > 60
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot sign with ring {{ $labels.ring }}'
          description: 'The canary signature is failing, so requests to this replica for tokens from this ring are likely to receive a 503.'
          runbook: docs/operate/alerts.md#signetcannotsign
      - alert: SignetNoVersionSigns
        expr: |
          signet_ring_versions{state="active"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Ring {{ $labels.ring }} has no active key version'
          description: 'No tokens can be issued from this ring until a new key version becomes active.'
          runbook: docs/operate/alerts.md#signetnoversionsigns
      - alert: SignetRecordsUnwritable
        expr: |
          signet_audit_writable == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot write issuance records'
          description: 'This replica will not issue tokens until it can record them. Other replicas are unaffected.'
          runbook: docs/operate/alerts.md#signetrecordsunwritable
      - alert: SignetRecordsLost
        expr: |
          increase(signet_audit_records_lost_total[10m]) > 0 or increase(signet_audit_write_failures_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} lost or failed to write issuance records'
          description: 'The audit trail may have a gap, which reconciliation will report.'
          runbook: docs/operate/alerts.md#signetrecordslost
      - alert: SignetFaultySignature
        expr: |
          increase(signet_sign_batch_failures_total{reason="faulty"}[10m]) > 0
          or signet_sign_batch_failures_total{reason="faulty"} > 0 unless signet_sign_batch_failures_total{reason="faulty"} offset 10m
        labels: {severity: page}
        annotations:
          summary: 'Vault returned an invalid signature for ring {{ $labels.ring }}'
          description: 'Signet discarded the response. Vault, or a proxy in front of it, is malfunctioning or compromised.'
          runbook: docs/operate/alerts.md#signetfaultysignature
      # The threshold is a quarter of signing.queue_max.
      - alert: SignetOverloaded
        expr: |
          rate(signet_signs_total{result="overloaded"}[5m]) > 0 or signet_sign_queue_depth > 1024
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Signing requests exceed Vault's capacity"
          description: 'Token requests are waiting in the signing queue, and new requests are rejected when the queue is full.'
          runbook: docs/operate/alerts.md#signetoverloaded
      - alert: SignetSlow
        expr: |
          histogram_quantile(0.99, sum by (ring, le) (rate(signet_sign_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'p99 signing latency for ring {{ $labels.ring }} exceeds 500 ms'
          description: 'Token requests are slow and may time out.'
          runbook: docs/operate/alerts.md#signetslow
      - alert: SignetUnavailable
        expr: |
          sum by (use_case) (rate(signet_requests_refused_total{code="temporarily_unavailable"}[5m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.use_case }} requests are failing with temporarily_unavailable'
          description: 'Clients are receiving 503 responses, usually because Vault or Redis is unavailable.'
          runbook: docs/operate/alerts.md#signetunavailable
      - alert: SignetFault
        expr: |
          increase(signet_requests_refused_total{code="server_error"}[10m]) > 0
          or signet_requests_refused_total{code="server_error"} > 0 unless signet_requests_refused_total{code="server_error"} offset 10m
          or increase(signet_http_panics_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} hit an internal error'
          description: 'At least one request failed with a 500, which indicates a bug in Signet.'
          runbook: docs/operate/alerts.md#signetfault
      # Under the Prometheus Operator, Signet's endpoint label becomes exported_endpoint.
      - alert: SignetHTTPErrors
        expr: |
          sum(rate(signet_http_requests_total{status=~"5..",endpoint!~"/readyz.*",exported_endpoint!~"/readyz.*"}[5m])) > 0.01 * sum(rate(signet_http_requests_total[5m]))
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'More than 1% of requests are failing with 5xx'
          description: 'Some clients cannot obtain, refresh or verify tokens.'
          runbook: docs/operate/alerts.md#signethttperrors
      - alert: SignetConnectionsFull
        expr: |
          max_over_time(signet_connections_full[10m]) == 1
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} reached its connection or memory limit'
          description: 'The replica is closing connections or delaying requests, so clients may have to wait or reconnect.'
          runbook: docs/operate/alerts.md#signetconnectionsfull
      - alert: SignetLogLinesDropped
        expr: |
          increase(signet_log_lines_dropped_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} is dropping log lines'
          description: 'The program that reads its standard error is too slow, has stalled or has exited.'
          runbook: docs/operate/alerts.md#signetloglinesdropped
      - alert: SignetCertificateDue
        expr: |
          signet_certificate_renewal_due == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'A certificate used by {{ $labels.instance }} is expiring or has expired'
          description: 'TLS connections that depend on the certificate fail once it expires. See /status to identify the certificate.'
          runbook: docs/operate/alerts.md#signetcertificatedue
      - alert: SignetClientsStale
        expr: |
          signet_clients_mistake_info == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} rejected some client configuration: {{ $labels.place }}'
          description: 'Rejected entries that were edited receive a 503, and so do all clients of a file that has been missing, unreadable or empty for a minute. More clients may stop when the replica restarts.'
          runbook: docs/operate/alerts.md#signetclientsstale
      - alert: SignetClientsDiffer
        expr: |
          max by (namespace, job) (signet_clients_fingerprint) != min by (namespace, job) (signet_clients_fingerprint)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Replicas have different client configurations'
          description: "A client's credentials and permissions depend on which replica handles the request."
          runbook: docs/operate/alerts.md#signetclientsdiffer
      # 20 tokens per second from one connection write about 0.3 GB an hour to Vault's audit log. A
      # client's usual rate is its peak within half an hour of this time yesterday or a week ago.
      - alert: SignetClientRateJumped
        expr: |
          sum by (namespace, job, client) (rate(signet_client_tokens_total[5m])) > 20
          unless sum by (namespace, job, client) (rate(signet_client_tokens_total[5m]))
            <= 3 * max_over_time(sum by (namespace, job, client) (rate(signet_client_tokens_total[5m]))[1h:5m] offset 23h30m)
          unless sum by (namespace, job, client) (rate(signet_client_tokens_total[5m]))
            <= 3 * max_over_time(sum by (namespace, job, client) (rate(signet_client_tokens_total[5m]))[1h:5m] offset 6d23h30m)
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: 'Client {{ $labels.client }} is requesting far more tokens than usual'
          description: "It may be requesting tokens in a loop. A loop can fill the disk of Vault's audit log, which stops Vault for all its users, and a login loop can fill Redis."
          runbook: docs/operate/alerts.md#signetclientratejumped
      # last_over_time bridges a failed scrape, after which an old series would look new.
      - alert: SignetClientRateLimited
        expr: |
          sum by (namespace, job, client) (
            increase(signet_client_rate_limited_total[10m]) > 0
            or signet_client_rate_limited_total > 0 unless last_over_time(signet_client_rate_limited_total[10m] offset 10m)
          )
        labels: {severity: ticket}
        annotations:
          summary: 'Client {{ $labels.client }} is exceeding its token limit or session quota'
          description: 'Some of its token requests receive a 429. Either it is requesting tokens in a loop, or the limit is too low.'
          runbook: docs/operate/alerts.md#signetclientratelimited
      # A logout of all users can double the count. A failed measurement omits the series.
      - alert: SignetSessionQuotaFilling
        expr: |
          max by (namespace, job, client) (max_over_time(signet_client_session_quota_used_ratio[2m])) >= 0.5
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: 'Client {{ $labels.client }} has used half of its session quota'
          description: 'Either it is starting sessions in a loop, or its quota is too low for all of its users to log in again after an incident.'
          runbook: docs/operate/alerts.md#signetsessionquotafilling
      - alert: SignetSessionQuotaNearlyFull
        expr: |
          max by (namespace, job, client) (max_over_time(signet_client_session_quota_used_ratio[2m])) >= 0.8
        labels: {severity: page}
        annotations:
          summary: 'Client {{ $labels.client }} has used at least 80% of its session quota'
          description: 'Once the quota is used up, its logins receive a 429, possibly for its whole idle timeout. Existing sessions and other clients keep working.'
          runbook: docs/operate/alerts.md#signetsessionquotanearlyfull
      - alert: SignetClientSecretExpiring
        expr: |
          min by (namespace, job, client) (signet_client_last_secret_expiry_timestamp_seconds) - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: 'The last secret of client {{ $labels.client }} expires within 14 days, or has expired'
          description: 'Without a valid credential, the client cannot obtain tokens, refresh sessions or log users out.'
          runbook: docs/operate/alerts.md#signetclientsecretexpiring
      # A day is long enough to notice a nightly job. max_over_time remembers a use across a restart.
      - alert: SignetExpiringSecretInUse
        expr: |
          min by (namespace, job, client, credential) (signet_client_secret_expiry_timestamp_seconds) - time() < 3 * 86400
          and time() - max by (namespace, job, client, credential) (max_over_time(signet_client_secret_used_timestamp_seconds[1d]) > 0) < 86400
        labels: {severity: ticket}
        annotations:
          summary: 'Client {{ $labels.client }} still uses the secret {{ $labels.credential }}, which expires within three days or has expired'
          description: 'A caller sent this secret within the last day. Once the secret has expired, that caller receives a 401.'
          runbook: docs/operate/alerts.md#signetexpiringsecretinuse
  - name: Keys
    rules:
      - alert: SignetRingAlarm
        expr: |
          increase(signet_ring_alarms_total{kind!~"minimums_lowered|secret_id_ends|deletion_allowed|version_unusable"}[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: 'Ring {{ $labels.ring }} raised the alarm {{ $labels.kind }}'
          description: 'Signing or verification with this ring may be failing, or its keys may have been changed outside Signet. See /status for details.'
          runbook: docs/operate/alerts.md#signetringalarm
      - alert: SignetRingNotice
        expr: |
          increase(signet_ring_alarms_total{kind=~"secret_id_ends|deletion_allowed|version_unusable"}[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: 'Ring {{ $labels.ring }} needs attention: {{ $labels.kind }}'
          description: 'Tokens are still being issued, but an expiring SecretID or a misconfigured transit key could cause an outage later.'
          runbook: docs/operate/alerts.md#signetringnotice
      - alert: SignetKeyOutOfOrder
        expr: |
          signet_ring_version_state{state=~"vanished|barred|revoked"} == 1
        labels: {severity: page}
        annotations:
          summary: 'Version {{ $labels.version }} of ring {{ $labels.ring }} is in the {{ $labels.state }} state'
          description: 'This version is not used for signing. Either Vault was restored from a backup, or a key was deleted, replaced or only partly revoked. Do not restart the replicas, or they will forget the lost keys.'
          runbook: docs/operate/alerts.md#signetkeyoutoforder
      - alert: SignetReplicasDisagree
        expr: |
          max by (namespace, job, ring) (signet_ring_signing_version) != min by (namespace, job, ring) (signet_ring_signing_version)
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'Replicas are signing with different versions of ring {{ $labels.ring }}'
          description: 'A replica has clock skew or cannot read from Vault, so it may have switched to a new key version too early or may still be using an old one.'
          runbook: docs/operate/alerts.md#signetreplicasdisagree
      # The threshold is 6 * keys.refresh_interval.
      - alert: SignetRingUnread
        expr: |
          signet_ring_snapshot_age_seconds > 60 or signet_mackey_snapshot_age_seconds > 60
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} cannot read its keys from Vault'
          description: 'The replica is using cached keys and cannot see rotations. It will stop signing once the cache is older than half of publish_delay.'
          runbook: docs/operate/alerts.md#signetringunread
      - alert: SignetRefreshKeyMissing
        expr: |
          signet_mackey_version == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} has no refresh token MAC key'
          description: 'This replica cannot create or refresh sessions.'
          runbook: docs/operate/alerts.md#signetrefreshkeymissing
      - alert: SignetRefreshKeyAlarm
        expr: |
          increase(signet_mackey_alarms_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: 'The refresh token MAC key raised the alarm {{ $labels.kind }}'
          description: 'The key may have been deleted or replaced in Vault. If the old key is lost, users must log in again.'
          runbook: docs/operate/alerts.md#signetrefreshkeyalarm
      - alert: SignetRevocationsUnread
        expr: |
          rate(signet_revoked_list_read_failures_total[5m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} cannot read the key revocation list from Redis'
          description: 'The replica learns of revoked keys only from the log in Vault, so it misses a key that is revoked while Vault is down.'
          runbook: docs/operate/alerts.md#signetrevocationsunread
  # Tokens are still being issued when these alerts fire.
  - name: 'Rotation: nothing fails yet' # do not rename: Prometheus exposes this in its rule_group label
    rules:
      - alert: SignetKeyOld
        expr: |
          signet_ring_key_age_seconds > signet_ring_key_max_age_seconds + 3600
        labels: {severity: ticket}
        annotations:
          summary: 'Ring {{ $labels.ring }} is overdue for rotation'
          description: 'Tokens are still being issued, but with a key that is older than rotation_period allows.'
          runbook: docs/operate/alerts.md#signetkeyold
      - alert: SignetRetirementMissing
        expr: |
          sum by (instance, ring) (signet_ring_versions) > 3
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'Ring {{ $labels.ring }} has more than three key versions'
          description: 'Old versions are not being retired, so tokens signed with them still verify.'
          runbook: docs/operate/alerts.md#signetretirementmissing
      - alert: SignetKeeperLate
        expr: |
          time() - signet_keeper_next_due_timestamp_seconds > 600
        labels: {severity: ticket}
        annotations:
          summary: 'The keeper action {{ $labels.kind }} is overdue for ring {{ $labels.ring }}'
          description: 'Tokens are still being issued, but the key lifecycle is behind schedule.'
          runbook: docs/operate/alerts.md#signetkeeperlate
      - alert: SignetMinimumsLowered
        expr: |
          increase(signet_keeper_actions_total{kind="retire_again"}[10m]) > 0
          or ignoring (kind) increase(signet_ring_alarms_total{kind="minimums_lowered"}[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: 'The minimum versions of ring {{ $labels.ring }} were lowered in Vault'
          description: 'Retired key versions are usable until the keeper can raise the minimums again. Terraform is the usual cause.'
          runbook: docs/operate/alerts.md#signetminimumslowered
      - alert: SignetKeeperStopped
        expr: |
          time() - max by (namespace, job, ring) (signet_keeper_last_read_timestamp_seconds) > 300
          or absent(signet_keeper_last_read_timestamp_seconds)
          or sum by (namespace, job) (signet_keeper_lease_held) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'No keeper is running'
          description: 'Keys are not being rotated or retired. Tokens are still being issued.'
          runbook: docs/operate/alerts.md#signetkeeperstopped
      - alert: SignetKeeperRefused
        expr: |
          increase(signet_keeper_errors_total{reason=~"denied|misconfigured|malformed|refused|clock_skew"}[10m]) > 0
          or signet_keeper_errors_total{reason=~"denied|misconfigured|malformed|refused|clock_skew"} > 0 unless signet_keeper_errors_total{reason=~"denied|misconfigured|malformed|refused|clock_skew"} offset 10m
        labels: {severity: ticket}
        annotations:
          summary: 'The keeper cannot manage ring {{ $labels.ring }}: {{ $labels.reason }}'
          description: "The ring's keys will not be rotated or retired until the cause is fixed."
          runbook: docs/operate/alerts.md#signetkeeperrefused
      - alert: SignetKeeperFails
        expr: |
          rate(signet_keeper_errors_total{reason=~"sealed|unavailable|redis"}[5m]) > 0
          or rate(signet_keeper_redis_failures_total[15m]) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: 'The keeper has been unable to use Vault or Redis for an hour'
          description: 'Key rotation and retirement may be delayed.'
          runbook: docs/operate/alerts.md#signetkeeperfails
  - name: Vault
    rules:
      - alert: SignetVaultRefuses
        expr: |
          increase(signet_ring_read_failures_total{reason=~"denied|misconfigured|malformed"}[10m]) > 0
          or signet_ring_read_failures_total{reason=~"denied|misconfigured|malformed"} > 0 unless signet_ring_read_failures_total{reason=~"denied|misconfigured|malformed"} offset 10m
          or increase(signet_mackey_read_failures_total{reason=~"denied|misconfigured|malformed"}[10m]) > 0
          or signet_mackey_read_failures_total{reason=~"denied|misconfigured|malformed"} > 0 unless signet_mackey_read_failures_total{reason=~"denied|misconfigured|malformed"} offset 10m
          or increase(signet_sign_batch_failures_total{reason=~"denied|bad_request"}[10m]) > 0
          or signet_sign_batch_failures_total{reason=~"denied|bad_request"} > 0 unless signet_sign_batch_failures_total{reason=~"denied|bad_request"} offset 10m
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} cannot use a key in Vault: {{ $labels.reason }}'
          description: 'An attempt to read the key or sign with it failed, and retrying is unlikely to help. Token requests may fail.'
          runbook: docs/operate/alerts.md#signetvaultrefuses
      # Wait 15 minutes, so that the denials caused by the permission checks at startup do not fire this alert.
      - alert: SignetVaultLimits
        expr: |
          rate(signet_vault_requests_total{result=~"rate_limited|permission_denied"}[5m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: 'Vault is rejecting requests from the {{ $labels.login }} identity: {{ $labels.result }}'
          description: 'A rate limit quota or a policy is blocking some signing or key management requests.'
          runbook: docs/operate/alerts.md#signetvaultlimits
      - alert: SignetVaultCheck
        expr: |
          signet_vault_check_findings{severity=~"fail|warn"} > 0
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }} found problems in Vault during its startup check'
          description: 'The keys may be less well protected than intended, or some operations may fail. Run signet vault check for details.'
          runbook: docs/operate/alerts.md#signetvaultcheck
      - alert: SignetVaultLogin
        expr: |
          increase(signet_vault_logins_total{result="refused"}[10m]) > 0
          or signet_vault_logins_total{result="refused"} > 0 unless signet_vault_logins_total{result="refused"} offset 10m
          or increase(signet_vault_logins_total{result="ok"}[1h]) > 10
          or signet_vault_token_ttl_seconds < 300
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: 'Vault authentication for the {{ $labels.login }} identity of {{ $labels.instance }} is failing or unstable'
          description: 'Vault is rejecting the credentials, Signet is reauthenticating unusually often, or its Vault token is about to expire. Without a valid token, a replica cannot sign and a keeper cannot rotate keys.'
          runbook: docs/operate/alerts.md#signetvaultlogin
  - name: Sessions
    rules:
      # signet_redis_up detects an outage even without traffic, but it probes only one cluster node.
      # The rest of the expression uses sustained request failures to detect outages of the other nodes.
      # It ignores revocations, which also fail while Vault is down.
      - alert: SignetRedisAway
        expr: |
          min by (namespace, job) (signet_redis_up) == 0
          or sum by (namespace, job) (rate(signet_refresh_duration_seconds_count{result="unavailable",operation!="revoke"}[2m])) > 0
          and sum by (namespace, job) (rate(signet_refresh_duration_seconds_count{result="unavailable",operation!="revoke"}[2m] offset 2m)) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Redis is unreachable, out of memory or rejecting writes'
          description: 'Logins, refreshes or logouts are failing. If Redis is out of memory, only new sessions fail, unless a managed service blocks every write. If Redis is unreachable, token exchange and private_key_jwt fail too, and /v1/verify and introspection are slower and depend on Vault.'
          runbook: docs/operate/alerts.md#signetredisaway
      # A failed measurement gives 0, which must not restart the five minutes.
      - alert: SignetRedisFilling
        expr: |
          max by (namespace, job) (max_over_time(signet_redis_memory_used_ratio[2m])) >= 0.8
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'Redis uses at least 80% of its memory limit'
          description: 'Once Redis is full, no client can start a session. Existing sessions keep working, unless a managed service blocks every write.'
          runbook: docs/operate/alerts.md#signetredisfilling
      - alert: SignetRedisNearlyFull
        expr: |
          max by (namespace, job) (max_over_time(signet_redis_memory_used_ratio[2m])) >= 0.9
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'Redis uses at least 90% of its memory limit'
          description: 'A client in a login loop can fill the rest within hours, after which no client can start a session.'
          runbook: docs/operate/alerts.md#signetredisnearlyfull
      # SignetRedisAway covers a server that is down.
      - alert: SignetRedisUntrusted
        expr: |
          max by (namespace, job) (signet_redis_untrusted_servers > 0 and signet_redis_up == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'A replica has not read the revocation log since it started or Redis changed'
          description: 'Redis may lack revocations, so logins, refreshes, introspection and /v1/verify receive a 503 at that replica. Usually Redis restarted or failed over while Vault is unavailable.'
          runbook: docs/operate/alerts.md#signetredisuntrusted
      - alert: SignetRevocationLogFailing
        expr: |
          signet_revocation_log_usable == 0
          or increase(signet_revocation_log_discarded_total[10m]) > 0
          or signet_revocation_log_discarded_total > 0 unless last_over_time(signet_revocation_log_discarded_total[10m] offset 10m)
          or increase(signet_revocations_forgotten_total[10m]) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.instance }} cannot use the revocation log in Vault, or has dropped entries'
          description: 'Logouts receive a 503, or some revocations are missing from the log. If Redis loses data now, revoked sessions can come back. If Redis fails or restarts, /v1/verify and sessions can stop working until the log is usable.'
          runbook: docs/operate/alerts.md#signetrevocationlogfailing
      # The second clause extends the growth of the last ten minutes by three hours. A replica reports 0
      # until it has read the log, so a rise from 0 is not growth, and a 0 must not restart the five minutes.
      - alert: SignetRevocationLogFilling
        expr: |
          max by (namespace, job) (max_over_time(signet_revocation_log_used_ratio[2m])) >= 0.8
          or (max by (namespace, job) (max_over_time(signet_revocation_log_used_ratio[2m])) >= 0.2) + 18 * (
            max by (namespace, job) (max_over_time(signet_revocation_log_used_ratio[2m]))
            - max by (namespace, job) (max_over_time(signet_revocation_log_used_ratio[2m] offset 10m) > 0)
          ) >= 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'The revocation log is at least 80% full, or will be full within three hours'
          description: 'Once the log is full, every logout receives a 503 and only Redis has it, and /v1/verify fails while Redis is down. A client that logs users out in a loop can fill the log in an hour.'
          runbook: docs/operate/alerts.md#signetrevocationlogfilling
      - alert: SignetSessionsChanged
        expr: |
          increase(signet_refresh_events_total{kind="tampered"}[10m]) > 0
          or signet_refresh_events_total{kind="tampered"} > 0 unless signet_refresh_events_total{kind="tampered"} offset 10m
        labels: {severity: page}
        annotations:
          summary: 'Sessions in Redis were modified outside Signet: {{ $labels.kind }}'
          description: 'Those sessions cannot be refreshed. An attacker may have write access to Redis, and could undo revocations.'
          runbook: docs/operate/alerts.md#signetsessionschanged
      - alert: SignetTokensMisused
        expr: |
          sum by (kind) (increase(signet_refresh_events_total{kind=~"reuse|foreign_client"}[1h]))
          > 10 + 3 * (sum by (kind) (increase(signet_refresh_events_total{kind=~"reuse|foreign_client"}[1h] offset 1d)) or 0 * sum by (kind) (signet_refresh_events_total))
        labels: {severity: ticket}
        annotations:
          summary: 'Refresh token misuse is much higher than it was a day ago: {{ $labels.kind }}'
          description: 'Refresh tokens are being replayed or presented by the wrong client, and may have been stolen. Each replay revokes its session.'
          runbook: docs/operate/alerts.md#signettokensmisused
      - alert: SignetGuessing
        expr: |
          sum(increase(signet_client_authentications_total{result="refused"}[1h]) and signet_client_authentications_total offset 1h or signet_client_authentications_total{result="refused"})
          > 100 + 3 * (sum(increase(signet_client_authentications_total{result="refused"}[1h] offset 1d)) or vector(0))
          or sum(increase(signet_refresh_refused_total{cause="forged"}[1h]) and signet_refresh_refused_total offset 1h or signet_refresh_refused_total{cause="forged"}) > 10
        labels: {severity: ticket}
        annotations:
          summary: 'Unusually many invalid client credentials or forged refresh tokens'
          description: 'The requests were rejected. An attacker may be guessing credentials, or a client may be misconfigured.'
          runbook: docs/operate/alerts.md#signetguessing
  # These alerts cover the nightly job in docs/audit/using.md. They need kube-state-metrics, or
  # node_exporter with --collector.systemd.
  - name: Audit logs
    rules:
      - alert: SignetReconcileFailed
        expr: |
          node_systemd_unit_state{name="signet-audit-reconcile.service",state="failed"} == 1
          or kube_job_failed{job_name=~".+-audit-reconcile-[0-9]+",condition="true"} == 1
        labels: {severity: page}
        annotations:
          summary: 'Audit log reconciliation failed or reported findings'
          description: 'A key may have been used or changed outside Signet, or the logs could not be reconciled. See the output of signet audit reconcile for details.'
          runbook: docs/operate/alerts.md#signetreconcilefailed
      - alert: SignetReconcileMissing
        expr: |
          time() - (max_over_time(node_systemd_timer_last_trigger_seconds{name="signet-audit-reconcile.timer"}[3d]) > 0) > 26 * 3600
          or time() - max_over_time(kube_cronjob_status_last_schedule_time{cronjob=~".+-audit-reconcile"}[3d]) > 26 * 3600
        labels: {severity: ticket}
        annotations:
          summary: 'Audit log reconciliation has not run for 26 hours'
          description: 'Any use of the keys outside Signet will go undetected until the job runs.'
          runbook: docs/operate/alerts.md#signetreconcilemissing
  # These alerts cover `signet audit watch`, and never fire where no watch has run. Give the watch a
  # job label of its own, because SignetReplicaDown takes every target of the replicas' job for a replica.
  #
  # The clause with ALERTS keeps an alert firing while the watch reports no metrics. It lets go once
  # the watch has been silent for a day and Prometheus no longer has its target.
  - name: Audit watch
    rules:
      - alert: SignetAuditMisuse
        expr: |
          group by (namespace, job, kind, sender) (
            signet_audit_alarms{level="misuse"}
            or ALERTS{alertname="SignetAuditMisuse"}
              unless on (namespace, job) signet_audit_watched_until_timestamp_seconds
              and on (namespace, job) (up == 0 or last_over_time(signet_audit_watched_until_timestamp_seconds[1d]))
          )
        labels: {severity: page}
        annotations:
          summary: "Vault's audit log shows misuse by {{ $labels.sender }}: {{ $labels.kind }}"
          description: 'A key, or the access to it, was used or changed outside Signet. Unless this was planned, tokens may have been forged. Run signet audit status for details.'
          runbook: docs/operate/alerts.md#signetauditmisuse
      - alert: SignetAuditUnexplained
        expr: |
          group by (namespace, job, kind, sender) (
            signet_audit_alarms{level="unexplained"}
            or ALERTS{alertname="SignetAuditUnexplained"}
              unless on (namespace, job) signet_audit_watched_until_timestamp_seconds
              and on (namespace, job) (up == 0 or last_over_time(signet_audit_watched_until_timestamp_seconds[1d]))
          )
        labels: {severity: page}
        annotations:
          summary: 'No issuance record explains a request to Vault by {{ $labels.sender }}: {{ $labels.kind }}'
          description: "Either a replica's records are not reaching the audit, or an attacker is using a replica's Vault credentials. Run signet audit status for details."
          runbook: docs/operate/alerts.md#signetauditunexplained
      # max ignores the older series of a replaced pod.
      - alert: SignetAuditBlind
        expr: |
          time() - max by (namespace, job) (last_over_time(signet_audit_watched_until_timestamp_seconds[1d])) > 900
          or group by (namespace, job) (ALERTS{alertname="SignetAuditBlind"})
            unless on (namespace, job) signet_audit_watched_until_timestamp_seconds
            and on (namespace, job) up == 0
        labels: {severity: page}
        annotations:
          summary: 'The audit watch has been blind for 15 minutes'
          description: 'The watch has stopped or cannot be scraped, or log lines are not reaching it, so a forged token may raise no alarm. Run signet audit status for details.'
          runbook: docs/operate/alerts.md#signetauditblind
