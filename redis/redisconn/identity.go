package redisconn

import (
	"context"
	"errors"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// ServerInfo says whether a server may have lost data. It is zero for a server that does not
// support INFO.
type ServerInfo struct {
	RunID string // changes when the server restarts
	// ReplicationID changes when the server is promoted, or copies another server's data. A
	// primary's own ID also changes when a first replica or a backup connects, so this is the ID and
	// the offset of the primary that it replaced.
	ReplicationID string
	IsReplica     bool
	MayEvict      bool  // the server has a policy other than noeviction
	Evicted       int64 // how many keys it has evicted
}

// Identity returns a text that changes whenever the server's data may have been replaced. It is
// empty if the server does not tell.
func (i ServerInfo) Identity() string { return i.RunID + i.ReplicationID }

// ReadServerInfo reads the INFO of the server that conn leads to.
func ReadServerInfo(ctx context.Context, conn redis.Cmdable) (ServerInfo, error) {
	text, err := conn.Info(ctx).Result()
	if _, fromServer := errors.AsType[redis.Error](err); fromServer && (redis.IsPermissionError(err) || redis.HasErrorPrefix(err, "unknown command")) {
		return ServerInfo{}, nil
	}
	if err != nil {
		return ServerInfo{}, err
	}

	info := parseInfo(text)
	evicted, _ := strconv.ParseInt(info["evicted_keys"], 10, 64) // zero if it is missing
	replicationID := info["master_replid"]
	if info["role"] == "master" && info["run_id"] != "" {
		replicationID = info["master_replid2"] + ":" + info["second_repl_offset"]
	}
	return ServerInfo{
		RunID:         info["run_id"],
		ReplicationID: replicationID,
		IsReplica:     info["role"] == "slave",
		MayEvict:      info["maxmemory_policy"] != "" && info["maxmemory_policy"] != "noeviction",
		Evicted:       evicted,
	}, nil
}
