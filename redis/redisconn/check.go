package redisconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/finding"
	"signet/internal/humanize"
)

// findings collects the findings for one server.
type findings []finding.Finding

// warn adds a warning. The status page shows problem, so the text of an error belongs in
// [findings.warnWithDetail] instead.
func (f *findings) warn(problem, remedy string) {
	*f = append(*f, finding.Finding{Severity: finding.Warn, Where: "redis", Problem: problem, Remedy: remedy})
}

// warnWithDetail adds a warning whose detail [summarize] omits.
func (f *findings) warnWithDetail(summary, detail, remedy string) {
	*f = append(*f, finding.Finding{
		Severity: finding.Warn,
		Where:    "redis",
		Problem:  summary + ": " + detail,
		Summary:  summary,
		Remedy:   remedy,
	})
}

// warnUnknown warns that the server does not report a setting, which is common with managed
// Redis services.
func (f *findings) warnUnknown(what, remedy string) {
	f.warnUnreported("Redis does not report "+what, remedy)
}

func (f *findings) warnUnreported(problem, remedy string) {
	*f = append(*f, finding.Finding{Severity: finding.Warn, Where: "redis", Problem: problem, Remedy: remedy, Unreported: true})
}

// withAddress attributes the findings to the cluster node or Sentinel with the given
// address.
func (f findings) withAddress(address string) []finding.Finding {
	for i := range f {
		f[i].Where = "redis " + address
	}
	return f
}

// about marks the findings as being about the named setting.
func (f findings) about(setting string) findings {
	for i := range f {
		f[i].Setting = setting
	}
	return f
}

// CheckConfig configures [CheckServer] and [LogFindings].
type CheckConfig struct {
	ClockSkew time.Duration    // tolerated offset between the server's clock and ours
	Now       func() time.Time // defaults to time.Now
	Addresses []string         // as in [Config]
	// Sentinels, if set, returns the configuration for connecting to the Sentinels.
	// [LogFindings] checks the Sentinels after it has checked the server.
	Sentinels func() (Config, error)
	// OnWarnings, if set, receives the warnings of [LogFindings] once the check is
	// conclusive. They contain no addresses and no error texts.
	OnWarnings func([]finding.Finding)
}

// CheckServer warns about server settings that put sessions at risk or that it cannot read.
// None of these warnings stops Signet from running. If the server is unreachable,
// CheckServer returns a finding of severity Unknown, and the caller should retry later.
func CheckServer(ctx context.Context, client redis.UniversalClient, c CheckConfig) []finding.Finding {
	if c.Now == nil {
		c.Now = time.Now
	}
	cluster, ok := client.(*redis.ClusterClient)
	if !ok {
		found := checkNode(ctx, client, c, remedyForSentinel)
		text, err := client.Info(ctx, "cluster").Result()
		if err == nil && parseInfo(text)["cluster_enabled"] == "1" {
			found.warn("this Redis server is a cluster node but redis.cluster is not set, so sessions on the other nodes are unavailable", "set redis.cluster: true")
		}
		return found
	}
	return checkCluster(ctx, cluster, c)
}

// checkCluster checks every master in a cluster.
func checkCluster(ctx context.Context, cluster *redis.ClusterClient, c CheckConfig) []finding.Finding {
	var mu sync.Mutex // ForEachMaster runs the callback concurrently
	var all []finding.Finding
	masters := 0
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		found := append(checkNode(ctx, node, c, remedyForCluster), checkClusterNode(ctx, node)...)
		mu.Lock()
		defer mu.Unlock()
		masters++
		all = append(all, found.withAddress(node.Options().Addr)...)
		return nil
	})

	switch {
	case err != nil:
		all = append(all, unreachableFinding(err, tlsRemedy(err, c.Addresses, remedyForCluster)))
	case masters == 0:
		all = append(all, finding.Finding{
			Severity: finding.Unknown,
			Where:    "redis",
			Problem:  "no hash slots are assigned to any cluster node",
			Remedy:   "create the cluster with redis-cli --cluster create",
		})
	}
	return all
}

// Remedies for a certificate that is not valid for the dialed host. Which one applies
// depends on whether the host came from the configuration, a Sentinel or a cluster node.
const (
	remedyForConfigured = "set redis.addresses or redis.tls.server_name to a name in the server's certificate"
	remedyForSentinel   = "the Sentinels announce the master at an address that is not in its certificate: configure each Sentinel with `sentinel resolve-hostnames yes`, " +
		"`sentinel announce-hostnames yes`, `sentinel announce-ip NAME` and the master's hostname, and each server with `replica-announce-ip NAME`, or add the address to the certificate"
	remedyForCluster = "the cluster announces its nodes at addresses that are not in their certificates: configure each node with `cluster-announce-hostname NAME` " +
		"and `cluster-preferred-endpoint-type hostname` (Redis 7), or add the addresses to the certificates; " +
		"with a managed service, set redis.tls.server_name to a name that is in every node's certificate"
)

// unreachableFinding returns the finding for an unreachable server. If remedy is empty, it is
// derived from err.
func unreachableFinding(err error, remedy string) finding.Finding {
	general := "check redis.addresses, redis.tls and redis.cluster, network connectivity, and the ACL username and password"
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) { // go-redis drops the reason
		general += "; Redis also hangs up at maxclients, and in protected mode if it has no password"
	}

	const summary = "Redis is unreachable"
	return finding.Finding{
		Severity: finding.Unknown,
		Where:    "redis",
		Problem:  fmt.Sprintf("%s: %v", summary, err),
		Summary:  summary,
		Remedy:   cmp.Or(remedy, Remedy(err), general),
	}
}

// tlsRemedy returns the remedy for a failed TLS handshake, or "" for any other
// error. If verification failed for an IP address that was not configured, that address must
// have come from a Sentinel or cluster node, and the result is remedyForDiscovered.
func tlsRemedy(err error, addresses []string, remedyForDiscovered string) string {
	if _, notTLS := errors.AsType[tls.RecordHeaderError](err); notTLS || errors.Is(err, errNoHandshake) {
		return "connect to the server's tls-port; only on a trusted network, remove redis.tls and set `insecure: true`, which sends sessions and the password unencrypted"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "add the CA that issued the server's certificate to redis.tls.ca_cert; the file is reloaded for each connection, but restart Signet if you add or change that setting"
	}

	mismatch, ok := errors.AsType[x509.HostnameError](err)
	if !ok {
		return ""
	}
	host := strings.Trim(mismatch.Host, "[]") // IPv6 addresses may be bracketed
	configured := slices.ContainsFunc(addresses, func(address string) bool {
		name, _, _ := net.SplitHostPort(address) // validated by Open
		return name == host
	})
	if configured || net.ParseIP(host) == nil {
		return remedyForConfigured
	}
	return remedyForDiscovered
}

// checkNode checks one server. See [tlsRemedy] for remedyForDiscovered.
func checkNode(ctx context.Context, client redis.Cmdable, c CheckConfig, remedyForDiscovered string) findings {
	if err := client.Ping(ctx).Err(); err != nil {
		return findings{unreachableFinding(err, tlsRemedy(err, c.Addresses, remedyForDiscovered))}
	}

	var found findings
	info := readInfo(ctx, client)
	// A Sentinel reports no role, and may deny INFO. EXISTS without a key needs no permission,
	// because a server checks a command's name and arguments first.
	if info["role"] == "" && isUnknownCommand(client.Exists(ctx).Err()) {
		found.warn("the server responds like a Sentinel, which cannot store sessions", masterNameRemedy)
		return found
	}

	found = append(checkEviction(info), checkPersistence(info)...)
	found.checkServer(info)
	found.checkClock(ctx, client, c)
	return found
}

// SettingsGuide has the order in which a running server's settings can be changed safely.
const SettingsGuide = "docs/deploy/redis.md#server-settings"

// savingGuide stands in for CONFIG REWRITE, which can keep a server from starting again.
const savingGuide = "docs/deploy/redis.md#save-a-change"

// checkEviction warns if the server can lose data under memory pressure.
func checkEviction(info map[string]string) (f findings) {
	switch policy := info["maxmemory_policy"]; policy {
	case "noeviction":
	case "":
		f.warnUnknown("its maxmemory-policy", "make sure maxmemory-policy is noeviction; change it only as in "+SettingsGuide)
	default:
		f.warn(fmt.Sprintf("maxmemory-policy is %s, so under memory pressure Redis evicts sessions, which logs their users out", policy),
			"if this Redis is also a cache, move Signet to its own, because noeviction would stop the cache's writes and all logins; "+
				"otherwise, run `CONFIG SET maxmemory-policy noeviction` as in "+SettingsGuide)
	}
	return f.about(evictionSetting)
}

// Persistence is the topic of findings about the append-only file.
const Persistence = "persistence"

// checkPersistence warns if the server can lose data on restart.
func checkPersistence(info map[string]string) (f findings) {
	switch info["aof_enabled"] {
	case "1":
		// Redis reports this as soon as the setting changes, but keeps nothing until its first
		// rewrite succeeds. INFO does not say which rewrite is the first, so any failure counts.
		if info["aof_last_bgrewrite_status"] == "err" {
			f.warn("Redis failed to write its append-only file, so restarting it can lose sessions",
				"do not restart Redis; fix the cause in its log, such as a full disk, run `BGREWRITEAOF`, and wait as in "+SettingsGuide)
		} else if rewriting(info) && info["aof_base_size"] == "0" {
			f.warn("Redis is still writing its append-only file, so restarting it can lose sessions", "wait as in "+SettingsGuide)
		}
	case "":
		f.warnUnknown("whether the append-only file is enabled",
			"make sure appendonly is yes; change it only as in "+SettingsGuide+", because Redis can otherwise restart empty")
	default:
		f.warn("appendonly is no, so restarting Redis loses sessions",
			"run `CONFIG SET appendonly yes` as in "+SettingsGuide+"; do not just edit redis.conf and restart, because Redis then starts empty")
	}
	f = f.about(appendOnlySetting)

	if info["aof_enabled"] == "1" && info["appendfsync"] == "no" {
		f.warn("appendfsync is no, so a host crash loses any writes the kernel has not flushed", "run `CONFIG SET appendfsync everysec`, and save it as in "+savingGuide)
	}
	for i := range f {
		f[i].Topic = Persistence
	}
	return f
}

// rewriting reports whether Redis is writing a new append-only file, or is about to.
func rewriting(info map[string]string) bool {
	return info["aof_rewrite_in_progress"] == "1" || info["aof_rewrite_scheduled"] == "1"
}

// checkServer warns if the server is a replica or is too old.
func (f *findings) checkServer(info map[string]string) {
	switch role := info["role"]; role {
	case "master":
	case "":
		f.warnUnknown("its role", "make sure the server is the master")
	default:
		f.warn(fmt.Sprintf("this Redis server is not the master (INFO reports role:%s) and does not accept writes", role), "connect to the master, or use Sentinel (redis.master_name)")
	}

	version := info["redis_version"]
	if version == "" {
		f.warnUnknown("its version", "make sure the server runs Redis 6.2 or later")
		return
	}
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	tooOld := major < 6 || (major == 6 && minor < 2) // the scripts need SET with PXAT
	if err == nil && tooOld {
		f.warn("unsupported Redis version "+version+", on which sessions will fail",
			"apply "+SettingsGuide+", so that a restart loses no data, and then upgrade to 6.2 or later")
	}
}

// checkClock warns about clock skew. The server's clock determines when denylist entries,
// sessions and grace periods expire.
func (f *findings) checkClock(ctx context.Context, client redis.Cmdable, c CheckConfig) {
	before := c.Now()
	serverNow, err := client.Time(ctx).Result()
	after := c.Now()
	if err != nil {
		f.warnUnknown("its time", "allow the ACL user to run TIME, which Signet's scripts also need")
		return
	}

	// The server read its clock during the round trip, so the skew is at least the distance
	// between the server's time and the interval [before, after]. If the server's time is
	// inside that interval, both differences below are negative.
	ahead := serverNow.Sub(after)
	behind := before.Sub(serverNow)
	direction, difference := "ahead of", ahead
	if behind > ahead {
		direction, difference = "behind", behind
	}
	if difference > c.ClockSkew {
		f.warn(fmt.Sprintf("the Redis clock is %s %s this host's, which exceeds clock_skew (%s)", difference.Round(time.Millisecond), direction, c.ClockSkew), "run NTP on both hosts")
	}
}

// readInfo returns the server's settings and state, keyed by INFO field name. It also tries
// CONFIG GET, which managed services often disable. CONFIG GET is the only source for
// appendfsync and a second source for maxmemory-policy.
func readInfo(ctx context.Context, client redis.Cmdable) map[string]string {
	info := map[string]string{}
	for _, section := range []string{"server", "memory", "persistence", "replication"} {
		text, err := client.Info(ctx, section).Result()
		if err != nil {
			continue // the checks warn about missing fields
		}
		maps.Copy(info, parseInfo(text))
	}
	for _, name := range []string{"appendfsync", "maxmemory-policy"} {
		settings, err := client.ConfigGet(ctx, name).Result()
		if err == nil && settings[name] != "" {
			info[strings.ReplaceAll(name, "-", "_")] = settings[name]
		}
	}
	return info
}

// parseInfo parses the output of INFO or CLUSTER INFO, which consists of lines such as
// "role:master".
func parseInfo(text string) map[string]string {
	info := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			info[name] = value
		}
	}
	return info
}

const allSlots = "16384" // number of hash slots in a Redis Cluster

// checkClusterNode checks the cluster's state as seen by node.
func checkClusterNode(ctx context.Context, node *redis.Client) (found findings) {
	text, err := node.ClusterInfo(ctx).Result()
	info := parseInfo(text)
	switch state := info["cluster_state"]; {
	case err != nil || state == "":
		found.warnUnknown("the state of the cluster", "allow the ACL user to run CLUSTER INFO, or make sure cluster_state is ok")
	case state != "ok":
		found.warnWithDetail("cluster_state is "+state, "some slots are not served, or too few masters can reach each other", "check the output of CLUSTER NODES, and make sure every master has a replica")
	case info["cluster_slots_ok"] != allSlots:
		found.warn(fmt.Sprintf("only %s of %s slots are served, so sessions in the remaining slots are unavailable", info["cluster_slots_ok"], allSlots), "check the output of CLUSTER NODES, and make sure every master has a replica")
	}

	// If CONFIG is disabled, this check is silently skipped.
	const fullCoverage = "cluster-require-full-coverage"
	settings, err := node.ConfigGet(ctx, fullCoverage).Result()
	if err == nil && settings[fullCoverage] == "yes" {
		found.warn("cluster-require-full-coverage is yes, so losing one slot makes every session unavailable",
			"on each node, run `CONFIG SET cluster-require-full-coverage no`, which is safe because each of Signet's scripts uses only one slot, and save it as in "+savingGuide)
	}
	return found
}

// minSentinels is the smallest number of Sentinels that still leaves a majority when one
// fails.
const minSentinels = 3

// CheckSentinels warns if the configured Sentinels might be unable to fail over.
func CheckSentinels(ctx context.Context, c Config) []finding.Finding {
	options, err := c.options()
	if err != nil {
		return []finding.Finding{unreachableFinding(err, "")}
	}
	var all []finding.Finding
	for _, address := range c.Addresses {
		all = append(all, checkSentinel(ctx, address, c.MasterName, options).withAddress(address)...)
	}
	return all
}

// checkSentinel checks one Sentinel, using the connection options and Sentinel credentials
// in o.
func checkSentinel(ctx context.Context, address, master string, o *redis.UniversalOptions) (found findings) {
	sentinel := redis.NewSentinelClient(sentinelOptions(address, o))
	defer func() { _ = sentinel.Close() }()

	if _, err := primaryAddress(sentinel.GetMasterAddrByName(ctx, master), master); err != nil {
		// Sentinel addresses are always configured, never discovered.
		remedy := cmp.Or(tlsRemedy(err, nil, remedyForConfigured), "check redis.addresses, redis.master_name, redis.sentinel_username and redis.sentinel_password")
		found.warnWithDetail("cannot get the address of master "+master+" from the Sentinel", err.Error(), remedy)
		return found
	}

	peers, err := sentinel.Sentinels(ctx, master).Result()
	sentinelCount := len(peers) + 1 // a Sentinel does not list itself
	switch {
	case err != nil:
		found.warnUnreported("the Sentinel does not report its peers", fmt.Sprintf("allow the SENTINEL SENTINELS command, or make sure there are at least %d Sentinels", minSentinels))
	case sentinelCount < minSentinels:
		found.warn(fmt.Sprintf("found only %s; losing one would leave no majority and prevent failover", humanize.Plural(sentinelCount, "Sentinel", "Sentinels")),
			fmt.Sprintf("run at least %d Sentinels, on separate hosts", minSentinels))
	}

	switch err := sentinel.CkQuorum(ctx, master).Err(); {
	case err == nil:
	case redis.HasErrorPrefix(err, "NOQUORUM"):
		found.warnWithDetail("the Sentinel has no quorum", strings.TrimPrefix(err.Error(), "NOQUORUM ")+"; failover is not possible", "use SENTINEL SENTINELS to find out why its peers are unreachable")
	default:
		found.warnUnreported("the Sentinel does not report whether there is a quorum", "allow the SENTINEL CKQUORUM command, or run it manually")
	}
	return found
}
