package logscan

import (
	"bytes"
	"regexp"
	"strings"
)

// Values of [Line.Loss]. lossDropped advises 1us, because systemd reads an interval of 0 as unset.
const (
	lossOmitted = "the content of this line was omitted (by default, journalctl omits long messages); export the log again with journalctl --all"
	lossDropped = "journald dropped lines here because of its rate limit; set LogRateLimitIntervalSec=1us in the systemd unit that wrote them"
)

// These patterns match the notices that journald and journalctl print in place of a
// program's output. Unless it is run with --all, journalctl omits messages that contain
// unprintable characters. See src/shared/logs-show.c and src/journal/journald-manager.c in
// the systemd source.
var (
	blobNotice = regexp.MustCompile(`\[[0-9.]+[A-Z] blob data\]`)
	dropNotice = regexp.MustCompile(`Suppressed [0-9]+ messages from ([^\s"]+)`)
)

func (s *search) readNotice(line []byte) {
	if bytes.Contains(line, []byte(" blob data]")) && blobNotice.Match(line) {
		s.loss = lossOmitted
	}
	if !bytes.Contains(line, []byte("Suppressed ")) {
		return
	}
	if found := dropNotice.FindSubmatch(line); found != nil {
		s.loss = lossDropped
		s.rank = 0 // discard the notice's own origin, which is systemd-journald
		s.setOrigin(1, string(found[1]))
	}
}

// originRanks ranks the JSON members that can name a line's origin. The member with the
// lowest number is the most specific and takes precedence. For example, the container name
// is preferred to the systemd unit, which may be just docker.service.
var originRanks = map[string]int{
	"CONTAINER_NAME":    1,
	"container_name":    1,
	"_SYSTEMD_UNIT":     2,
	"unit":              2,
	"SYSLOG_IDENTIFIER": programRank,
	"identifier":        programRank,
	"appname":           programRank,
	"programname":       programRank,
	"program":           programRank,
	"_COMM":             4,
}

const programRank = 3

func (s *search) setOrigin(rank int, origin string) {
	if s.rank == 0 || rank < s.rank {
		s.rank = rank
		s.origin = strings.TrimSuffix(origin, ".service") // syslog omits the suffix
	}
}

func (s *search) inspectMember(name string, member []byte) {
	isText := name == "message" || name == "MESSAGE"
	if isText && string(member) == "null" {
		s.loss = lossOmitted
	}
	if rank := originRanks[name]; rank > 0 && member[0] == '"' {
		s.setOrigin(rank, string(bytes.Trim(member, `"`)))
	}
}

// parseSyslogTag sets the origin to the program name in a syslog prefix such as "Dec 18
// 15:21:04 host vault[12]: ".
func (s *search) parseSyslogTag(line []byte) {
	const maxPrefixLen = 256
	before, _, _ := bytes.Cut(line[:min(len(line), maxPrefixLen)], []byte{'{'})
	before, _, hasEnd := bytes.Cut(before, []byte("]: "))
	pidStart := bytes.LastIndexByte(before, '[')
	if !hasEnd || pidStart < 0 {
		return
	}
	program := before[bytes.LastIndexByte(before[:pidStart], ' ')+1 : pidStart]
	s.setOrigin(programRank, string(program))
}
