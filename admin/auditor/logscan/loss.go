package logscan

import (
	"bytes"
	"regexp"
	"strings"
)

// What [Line.Loss] can say.
const (
	leftOut = "the text of this line was left out, as journalctl does with long lines: export it again, with journalctl --all"
	dropped = "the journal dropped lines here, because there were too many at once: set LogRateLimitIntervalSec=0 in the unit that wrote them"
)

// Notices that stand in place of a program's lines. journalctl replaces a text with characters that cannot be printed,
// unless it is called with --all. (systemd, src/shared/logs-show.c and src/journal/journald-manager.c)
var (
	noticeOfBlob = regexp.MustCompile(`\[[0-9.]+[A-Z] blob data\]`)
	noticeOfDrop = regexp.MustCompile(`Suppressed [0-9]+ messages from ([^\s"]+)`)
)

func (s *search) readNotice(line []byte) {
	if bytes.Contains(line, []byte(" blob data]")) && noticeOfBlob.Match(line) {
		s.loss = leftOut
	}
	if !bytes.Contains(line, []byte("Suppressed ")) {
		return
	}
	if found := noticeOfDrop.FindSubmatch(line); found != nil {
		s.loss = dropped
		s.rank = 0 // the notice itself is of systemd-journald
		s.setOrigin(1, string(found[1]))
	}
}

// ranks has the members that name the origin of a line. The lowest one counts, because it is the most exact:
// the unit of a container may be docker.service.
var ranks = map[string]int{
	"CONTAINER_NAME": 1, "container_name": 1,
	"_SYSTEMD_UNIT": 2, "unit": 2,
	"SYSLOG_IDENTIFIER": rankOfProgram, "identifier": rankOfProgram, "appname": rankOfProgram, "programname": rankOfProgram, "program": rankOfProgram,
	"_COMM": 4,
}

const rankOfProgram = 3

func (s *search) setOrigin(rank int, origin string) {
	if s.rank == 0 || rank < s.rank {
		s.rank = rank
		s.origin = strings.TrimSuffix(origin, ".service") // syslog names the same program without it
	}
}

func (s *search) noteMember(name string, member []byte) {
	isText := name == "message" || name == "MESSAGE"
	if isText && string(member) == "null" {
		s.loss = leftOut
	}
	if rank := ranks[name]; rank > 0 && member[0] == '"' {
		s.setOrigin(rank, string(bytes.Trim(member, `"`)))
	}
}

// noteProgram notes the program that syslog writes before a text, as in "Dec 18 15:21:04 host vault[12]: {}".
func (s *search) noteProgram(line []byte) {
	const longest = 256
	before, _, _ := bytes.Cut(line[:min(len(line), longest)], []byte{'{'})
	before, _, hasEnd := bytes.Cut(before, []byte("]: "))
	process := bytes.LastIndexByte(before, '[')
	if !hasEnd || process < 0 {
		return
	}
	program := before[bytes.LastIndexByte(before[:process], ' ')+1 : process]
	s.setOrigin(rankOfProgram, string(program))
}
