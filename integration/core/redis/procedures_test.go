package redis_test

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/admin/checklist"
	"signet/config"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// These tests follow every numbered step of a procedure on a deployment that is in use. They
// end with a restart of every server, because only that shows what a step failed to save.

// replicating makes a server of newUsedRedis durable, and quick to copy.
const replicating = "appendonly yes\nrdb-key-save-delay 0\nrepl-diskless-sync-delay 0\n"

func TestAddTLSProcedure(t *testing.T) {
	t.Parallel()
	r := newUsedRedis(t, replicating+"user admin on >"+password+" ~* +@all\n", "")
	replica := r.addReplica(t)
	files, port := redistest.Certificates(t), testutil.FreePort(t)
	// The check accepts a loopback address without TLS, so ask it about another.
	list := checklist.New()
	list.CheckBackendTLS(&config.Config{Vault: config.Vault{Address: "https://vault.test"}, Redis: config.Redis{Addresses: []string{"redis.test:6379"}}})

	linkedSteps(t, list.With(checklist.ToDo)[0].Details[0].Remedy).Follow(t,
		func(step doctest.Page) {
			block := step.BlockWith(t, "tls-port", "/etc/redis/tls/redis.pem", files.Cert, "/etc/redis/tls/redis-key.pem", files.Key, "/etc/redis/tls/ca.pem", files.CA)
			r.paste(t, strings.ReplaceAll(block, "6380", port))
			replica.paste(t, strings.ReplaceAll(block, "6380", testutil.FreePort(t)))
		},
		func(step doctest.Page) {
			commands := step.Inline(t, "^(CONFIG|REPLICAOF) ")
			replica.enter(t, commands, "PRIMARY 6380", "127.0.0.1 "+port)
			replica.waitUntilReplicating(t)
			r.enter(t, commands[:1])
		},
		func(step doctest.Page) {
			r.paste(t, step.Commands(t))
			replica.paste(t, step.Commands(t))
		},
		func(step doctest.Page) {
			r.refresh(t) // the old port still works
			setting := step.BlockWith(t, "tls:", "redis:", "", "ca.pem", files.CA, "signet.pem", files.Cert, "signet-key.pem", files.Key)
			r.editConfig(t, r.Addr, "127.0.0.1:"+port, "insecure: true}", strings.TrimSpace(setting)+"}")
		},
		func(doctest.Page) {
			harness.Command{}.AwaitCheck(t, "persistence", "ok", "--config", r.stack.Config(0))
			r.restartSignet(t)
			_ = r.admin.Close()
			r.admin = (&installation{certificates: files}).openAdmin(t, "127.0.0.1:"+port)
			r.do(t, "CONFIG", "SET", "port", 0)
			r.do(t, "CONFIG", "REWRITE")
		},
	)

	r.restartAll(t, replica)
	r.wantData(t)
}

func TestRequirePasswordProcedure(t *testing.T) {
	t.Parallel()
	r := newUsedRedis(t, replicating, "")
	replica := r.addReplica(t)
	servers := []*redisServer{&r.redisServer, replica}

	doctest.Read(t, "docs/deploy/redis.md").Section(t, "Require a password on a running server").Follow(t,
		func(doctest.Page) {
			r.editConfig(t, "insecure: true}", fmt.Sprintf("password: {file: %q}, insecure: true}", testutil.TempFile(t, "password", password)))
			r.restartSignet(t)
		},
		func(doctest.Page) {
			for _, s := range servers {
				s.do(t, "CONFIG", "SET", "masteruser", "default", "masterauth", password)
			}
		},
		func(step doctest.Page) {
			for _, s := range servers {
				s.paste(t, step.Commands(t))
			}
			r.refresh(t)
		},
	)

	r.restartAll(t, replica)
	r.wantData(t)
	for _, s := range servers {
		expect.Equal(t, s.Addr+" accepts any password", s.accepts(t, "default", "guess"), false)
	}
}

const newPassword = "new-test-password"

// The servers are those of deploy/redis, so this also restarts that setup.
func TestRotatePasswordUnderSentinel(t *testing.T) {
	t.Parallel()
	s := startSentinels(t, currentFiles)
	for _, sentinel := range s.sentinels { // a busy machine must not cause a failover
		sentinel.do(t, "SENTINEL", "SET", masterName, "down-after-milliseconds", 600_000)
	}
	r := &usedRedis{redisServer: *s.servers[0]}
	r.use(t, stackOptions(t, s.config))

	r.rotate(t, s.servers, "signet", "ACL SAVE", func() { r.writePassword(t, "password") })
	r.rotate(t, s.sentinels, "signet-sentinel", "SENTINEL FLUSHCONFIG", func() {
		r.writePassword(t, "sentinel_password")
		r.restartSignet(t)
	})

	for _, server := range slices.Concat(s.sentinels, s.servers) {
		server.Kill(t)
	}
	s.servers[0].Restart(t)
	s.servers[1].Restart(t, "--replicaof", "127.0.0.1", r.Port)
	for _, sentinel := range s.sentinels {
		sentinel.Restart(t, "--sentinel")
	}
	s.servers[1].waitUntilReplicating(t)
	r.restartSignet(t)

	r.wantData(t)
	for user, servers := range map[string][]*redisServer{"signet": s.servers, "signet-sentinel": s.sentinels} {
		for _, server := range servers {
			expect.Equal(t, user+"'s old password works", server.accepts(t, user, password), false)
			expect.Equal(t, user+"'s new password works", server.accepts(t, user, newPassword), true)
		}
	}
}

func TestRotatePasswordWithoutACLFile(t *testing.T) {
	t.Parallel()
	r := newUsedRedis(t, replicating+"user signet on >"+password+" ~signet:* +@all\n", "signet")
	stolen := r.connectAs(t, "signet", password).Conn()
	t.Cleanup(func() { _ = stolen.Close() })
	expect.Equal(t, "an open connection's response before", stolen.Ping(t.Context()).Val(), "PONG")

	r.rotate(t, []*redisServer{&r.redisServer}, "signet", "", func() { r.writePassword(t, "password") })

	expect.Equal(t, "an open connection's response after", stolen.Ping(t.Context()).Val(), "")
	r.restartAll(t)
	r.wantData(t)
	expect.Equal(t, "the old password works", r.accepts(t, "signet", password), false)
}

// rotate follows "Rotate the Redis password" for user. If save is empty, it pastes the commands
// of "Save a change" instead. The session must work after every step.
func (r *usedRedis) rotate(t *testing.T, servers []*redisServer, user, save string, giveToSignet func()) {
	t.Helper()
	hash := func(s string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(s))) }
	onEach := func(step doctest.Page) {
		first, _, _ := strings.Cut(step.Text, "\n")
		commands := doctest.Page{Name: step.Name, Text: first}.Inline(t, "^(ACL|CLIENT) ")
		for _, server := range servers {
			for _, command := range commands {
				if command == "ACL SAVE" && save == "" {
					server.paste(t, doctest.Read(t, "docs/deploy/redis.md").Section(t, "Save a change").Commands(t))
					continue
				}
				server.enter(t, []string{command}, "ACL SAVE", save, "signet", user, "'", "", "NEW", hash(newPassword), "OLD", hash(password))
			}
		}
		r.refresh(t)
	}

	doctest.Read(t, "docs/operate/recovery.md").Section(t, "Rotate the Redis password").Follow(t,
		onEach,
		func(doctest.Page) {
			giveToSignet()
			r.refresh(t)
		},
		onEach,
		onEach,
	)
}

// writePassword puts newPassword in the file that a setting of Signet's names.
func (r *usedRedis) writePassword(t *testing.T, setting string) {
	t.Helper()
	file := regexp.MustCompile(`\b` + setting + `: \{file: "([^"]+)"`).FindSubmatch(testutil.ReadFile(t, r.stack.Config(0)))
	if file == nil {
		t.Fatalf("Signet has no file for redis.%s", setting)
	}
	testutil.WriteFile(t, string(file[1]), newPassword)
}

// TestMigrationProcedure moves a server that has the example's TLS settings and users.
// TestLongRedisMigration covers requests that arrive during the move.
func TestMigrationProcedure(t *testing.T) {
	t.Parallel()
	install := newInstallation(t, currentFiles)
	start := func() *redisServer {
		process := redistest.StartConfigured(t, install.config(t, currentFiles+"/redis.conf"))
		admin := install.openAdmin(t, process.Addr)
		t.Cleanup(func() { _ = admin.Close() })
		return &redisServer{Process: process, admin: admin}
	}
	from, to := start(), start()
	r := &usedRedis{redisServer: *from}
	r.use(t, stackOptions(t, install.signetConfig(from.Addr)))
	files := install.certificates
	cli := fmt.Sprintf("redis-cli --tls --cacert %q --cert %q --key %q --user admin --pass %s --no-auth-warning", files.CA, files.Cert, files.Key, password)
	local := strings.NewReplacer("redis-cli", cli, "save.sh", "save.sh"+strings.TrimPrefix(cli, "redis-cli"),
		"-h old.example.com", "-p "+from.Port, "old.example.com 6379", "127.0.0.1 "+from.Port,
		"-h new.example.com", "-p "+to.Port, "new.example.com 6379", "127.0.0.1 "+to.Port)
	repeat := func(commands string, done func(out string) bool) {
		t.Helper()
		testutil.PollUntil(t, time.Minute, "the step is done: "+commands, func() bool { return done(to.paste(t, local.Replace(commands))) })
	}

	doctest.Read(t, "docs/operate/recovery.md").Section(t, "Migrate Redis to another server").Follow(t,
		func(step doctest.Page) {
			repeat(step.Commands(t), func(out string) bool { return strings.Contains(out, "master_link_status:up") })
		},
		func(doctest.Page) { r.editConfig(t, from.Addr, to.Addr) },
		func(step doctest.Page) {
			repeat(step.Commands(t), func(out string) bool {
				offsets := regexp.MustCompile(`_repl_offset:(\d+)`).FindAllStringSubmatch(out, -1)
				return len(offsets) == 2 && offsets[0][1] == offsets[1][1]
			})
		},
		func(step doctest.Page) { to.paste(t, local.Replace(step.Commands(t))) },
		func(doctest.Page) {
			r.restartSignet(t)
			from.Kill(t)
			r.redisServer = *to
		},
		func(doctest.Page) {
			paste := func(step doctest.Page) { to.paste(t, local.Replace(step.Commands(t))) }
			doctest.Read(t, "docs/deploy/redis.md").Section(t, "Server settings").Follow(t,
				paste, func(step doctest.Page) { repeat(step.Commands(t), hasAppendOnlyFile.MatchString) }, paste)
		},
	)
	r.refresh(t)

	from.Restart(t) // the new server must not follow it again
	r.restartAll(t)
	r.wantData(t)
	expect.Equal(t, "the new server is a primary", strings.Contains(to.admin.Info(t.Context(), "replication").Val(), "role:master"), true)
}

// addReplica starts a Redis replica of r, and waits until it has r's data.
func (r *usedRedis) addReplica(t *testing.T) *redisServer {
	t.Helper()
	process := redistest.StartConfigured(t, "bind 127.0.0.1\nport PORT\ndir \"DIR\"\n"+replicating+"replicaof 127.0.0.1 "+r.Port+"\n")
	replica := &redisServer{Process: process, admin: redis.NewClient(&redis.Options{Addr: process.Addr, Username: "default", Password: password})}
	t.Cleanup(func() { _ = replica.admin.Close() })
	replica.waitUntilReplicating(t)
	return replica
}

// restartAll restarts r, its Redis replicas and Signet, and waits for replication to resume.
func (r *usedRedis) restartAll(t *testing.T, replicas ...*redisServer) {
	t.Helper()
	for _, replica := range replicas {
		replica.Kill(t) // Redis ignores SIGTERM while it writes its first append-only file
	}
	r.crash(t)
	for _, replica := range replicas {
		replica.Restart(t)
		replica.waitUntilReplicating(t)
	}
	r.restartSignet(t)
}

func (r *usedRedis) restartSignet(t *testing.T) {
	t.Helper()
	r.stack.Restart(t, r.stack.Signet(0))
}

// editConfig replaces pairs of strings in signet.yaml.
func (r *usedRedis) editConfig(t *testing.T, oldnew ...string) {
	t.Helper()
	path := r.stack.Config(0)
	testutil.WriteFile(t, path, doctest.Replace(t, path, string(testutil.ReadFile(t, path)), oldnew...))
}

// paste runs a block of the manual on the server's host, and returns its output, which must
// report no failure. If a command has its own -p, that one wins.
func (s *redisServer) paste(t *testing.T, block string) string {
	t.Helper()
	shell := harness.Command{Program: "sh", Env: []string{"PASSWORD=" + password}}
	out := shell.Run(t, "-ec", redistest.OnHost(s.Port, block)).Want(t, 0).Stdout
	if regexp.MustCompile(`(?m)^(NOT SAVED|ERR|NOAUTH|NOPERM)`).MatchString(out) {
		t.Fatalf("%s\n%s", block, out)
	}
	return out
}

// enter runs Redis commands from the manual's prose, after replacing pairs of strings in them.
func (s *redisServer) enter(t *testing.T, commands []string, oldnew ...string) {
	t.Helper()
	for _, command := range commands {
		var args []any
		for word := range strings.FieldsSeq(strings.NewReplacer(oldnew...).Replace(command)) {
			args = append(args, word)
		}
		s.do(t, args...)
	}
}

// connectAs returns a client that logs in as user.
func (s *redisServer) connectAs(t *testing.T, user, secret string) *redis.Client {
	t.Helper()
	admin := s.admin.Options()
	client := redis.NewClient(&redis.Options{Addr: admin.Addr, TLSConfig: admin.TLSConfig, Username: user, Password: secret, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// accepts reports whether user can log in with secret.
func (s *redisServer) accepts(t *testing.T, user, secret string) bool {
	t.Helper()
	err := s.connectAs(t, user, secret).Do(t.Context(), "AUTH", user, secret).Err()
	if err != nil && !redis.HasErrorPrefix(err, "WRONGPASS") {
		t.Fatal(err)
	}
	return err == nil
}
