// Package logscantest converts a log to the forms produced by container runtimes, log
// shippers, syslog and terminals. Every form carries the same records.
package logscantest

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"unicode/utf8"
)

// A Form is a storage or export format for a JSON Lines log.
type Form struct {
	Name string
	// Convert converts a plain log to this form. If chained is true, the log is
	// hash-chained, as issuance records are, and Convert preserves each record's bytes.
	// Otherwise Convert may reorder JSON members.
	Convert func(log []byte, chained bool) []byte
}

// fragmentLen is the size at which container runtimes split a line.
const fragmentLen = 16 << 10

// Forms lists all forms. The first, "plain", leaves the log unchanged.
var Forms = []Form{
	{"plain", func(log []byte, _ bool) []byte { return log }},
	{"CRLF", func(log []byte, _ bool) []byte { return bytes.ReplaceAll(log, []byte("\n"), []byte("\r\n")) }},
	// Lines are tagged F (full) or P (partial). Fragments are interleaved with stderr.
	{"containerd", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			for len(line) > fragmentLen {
				b = fmt.Appendf(b, "%s stdout P %s\n%s stderr F {\"level\":\"INFO\"}\n", timestamp, line[:fragmentLen], timestamp)
				line = line[fragmentLen:]
			}
			return fmt.Appendf(b, "%s stdout F %s\n", timestamp, line)
		})
	}},
	{"Docker", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			for _, part := range splitLine(append(bytes.Clone(line), '\n')) { // the newline marks the last fragment
				b = fmt.Appendf(b, `{"log":%s,"stream":"stdout","time":"%s"}`+"\n", quote(part), timestamp)
			}
			return b
		})
	}},
	// Fragments are interleaved with those of another container.
	{"Fluent Bit, two containers", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			const format = `{"stream":"stdout","logtag":%q,"log":%s,"kubernetes":{"pod_name":%q}}` + "\n"
			parts := splitLine(line)
			for _, part := range parts[:len(parts)-1] {
				b = fmt.Appendf(b, format+format, "P", quote(part), "a", "P", quote("a part "), "b")
			}
			return fmt.Appendf(b, format+format, "F", quote(parts[len(parts)-1]), "a", "F", quote("and the end"), "b")
		})
	}},
	{"FireLens", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			parts := splitLine(line)
			if len(parts) == 1 {
				return fmt.Appendf(b, `{"source":"stdout","log":%s,"container_name":"/a"}`+"\n", quote(line))
			}
			for i, part := range parts {
				const format = `{"partial_message":"true","partial_id":"%x","partial_ordinal":"%d","partial_last":"%t","source":"stdout","log":%s,"container_name":"/a"}`
				b = fmt.Appendf(b, format+"\n", len(line), i+1, i == len(parts)-1, quote(part))
			}
			return b
		})
	}},
	{"Fluent Bit", wrapEach(`{"date":1.5,"log":%s}`)},
	{"Fluent Bit from containers", wrapEach(`{"time":"2026-11-27T12:00:00Z","stream":"stdout","_p":"F","log":%s}`)},
	{"Fluent Bit, rejoined", wrapEach(`{"time":"2026-11-27T12:00:00Z","stream":"stdout","_p":"P","log":%s}`)},
	{"Filebeat", wrapEach(`{"@timestamp":"2026-11-27T12:00:00Z","host":{"name":"a"},"message":%s}`)},
	{"journalctl", wrapEach(`{"PRIORITY":"6","MESSAGE":%s,"_HOSTNAME":"a"}`)},
	{"syslog", func(log []byte, _ bool) []byte {
		return addPrefix(log, "<134>1 2026-11-27T12:00:00.000Z host-1 signet 4711 - [meta sequenceId=\"1\"] ")
	}},
	{"prefix", func(log []byte, _ bool) []byte { return addPrefix(log, "@cee: ") }},
	{"compose", func(log []byte, _ bool) []byte { return addPrefix(log, "\x1b[36msignet-1  |\x1b[0m ") }},
	// Records are interleaved with other programs' output.
	{"mixed", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			return fmt.Appendf(b, "{\"time\":%q,\"level\":\"INFO\",\"msg\":\"request\",\"status\":200}\n%s\n==> [INFO] core: {done}\n", timestamp, line)
		})
	}},
	{"aws logs tail --format json", func(log []byte, chained bool) []byte {
		return convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			if !chained {
				var buf bytes.Buffer
				must(json.Indent(&buf, line, "", "    "))
				line = buf.Bytes()
			}
			return fmt.Appendf(b, "%s a %s\n", timestamp, line)
		})
	}},
	{"reordered members", func(log []byte, chained bool) []byte {
		if chained {
			return log
		}
		return convertLines(log, func(b []byte, line []byte, _ string) []byte { return append(append(b, ReverseMembers(line)...), '\n') })
	}},
	{"numbers with a fraction", func(log []byte, chained bool) []byte {
		if chained {
			return log
		}
		return regexp.MustCompile(`([:,\[]\d+)([,\]}])`).ReplaceAll(log, []byte("$1.0$2"))
	}},
	{"Firehose, without newlines", func(log []byte, _ bool) []byte { return bytes.ReplaceAll(log, []byte("\n"), nil) }},
	{"CloudWatch via Firehose", wrapAll(`{"messageType":"DATA_MESSAGE","logGroup":"a","logEvents":[`, `{"id":"1","timestamp":1,"message":%s}`, `]}`)},
	{"CloudWatch CLI", withIndent(wrapAll(`{"events":[`, `{"timestamp":1,"message":%s}`, `]}`))},
	{"Google Cloud", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			return fmt.Appendf(b, `{"insertId":"a","jsonPayload":%s,"severity":"INFO"}`+"\n", line)
		})
	}},
	{"Google's Ops Agent", func(log []byte, chained bool) []byte {
		if chained {
			return log
		}
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			var members map[string]json.RawMessage
			if json.Unmarshal(line, &members) != nil || members["time"] == nil {
				return fmt.Appendf(b, "%s\n", line)
			}
			timestamp := members["time"]
			delete(members, "time")
			payload, err := json.Marshal(members)
			must(err)
			return fmt.Appendf(b, `{"insertId":"a","jsonPayload":%s,"timestamp":%s}`+"\n", payload, timestamp)
		})
	}},
	{"Azure", wrapEach(`{"TimeGenerated":"2026-11-27T12:00:00Z","LogMessage":%s}`)},
	{"Elasticsearch", wrapEach(`{"_index":"logs","_source":{"message":%s},"sort":[1]}`)},
	{"Splunk", wrapEach(`{"preview":false,"result":{"_raw":%s}}`)},
	{"CSV", func(log []byte, _ bool) []byte {
		out := []byte("@timestamp,message\n")
		return append(out, convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			return fmt.Appendf(b, "%s,\"%s\"\n", timestamp, bytes.ReplaceAll(line, []byte{'"'}, []byte(`""`)))
		})...)
	}},
	{"Grafana", withIndent(wrapAll(`[`, `{"line":%s,"fields":{}}`, `]`))},
	{"OpenTelemetry", wrapEach(`{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":%s}}]}]}]}`)},
	{"Loki's API", wrapAll(`{"status":"success","data":{"resultType":"streams","result":[{"stream":{"app":"a"},"values":[`, `["1795780800000000000",%s]`, `]}]}}`)},
	{"Elasticsearch response", wrapAll(`{"took":1,"hits":{"total":{"value":5},"hits":[`, `{"_index":"a","_source":{"message":%s,"tags":[]}}`, `]}}`)},
	{"CloudWatch Logs Insights", withIndent(wrapAll(`{"results":[`, `[{"field":"@timestamp","value":"2026-11-27 12:00:00.000"},{"field":"@message","value":%s},{"field":"@ptr","value":"a"}]`, `],"status":"Complete"}`))},
	{"Azure response", wrapAll(`{"tables":[{"name":"PrimaryResult","columns":[{"name":"LogMessage","type":"string"}],"rows":[`, `["2026-11-27T12:00:00Z",%s]`, `]}]}`)},
	{"Datadog", wrapAll(`{"data":[`, `{"id":"a","type":"log","attributes":{"service":"a","message":%s}}`, `],"meta":{"status":"done"}}`)},
	{"Kafka", wrapEach(`{"topic":"a","partition":0,"offset":1,"key":null,"payload":%s}`)},
	{"Docker log wrapped by a shipper", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			docker := fmt.Appendf(nil, `{"log":%s,"stream":"stdout","time":"%s"}`, quote(append(bytes.Clone(line), '\n')), timestamp)
			return fmt.Appendf(b, `{"@timestamp":"%s","message":%s}`+"\n", timestamp, quote(docker))
		})
	}},
	{"GELF", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			short := line[:min(len(line), 250)]
			for !utf8.Valid(short) {
				short = short[:len(short)-1]
			}
			return fmt.Appendf(b, `{"version":"1.1","short_message":%s,"full_message":%s}`+"\n", quote(short), quote(line))
		})
	}},
	{"jq without -r", wrapEach(`%s`)},
	{"jq -s", withIndent(wrapAll(`[`, `%s`, `]`))},
	{"journalctl -o json-pretty", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			return fmt.Appendf(b, "{\n\t\"_HOSTNAME\" : \"a\",\n\t\"MESSAGE\" : %s\n}\n", quote(line))
		})
	}},
	{"journalctl -o json-sse", wrapEach("data: {\"MESSAGE\":%s}\n")},
	{"journalctl -o json-seq", wrapEach("\x1e{\"MESSAGE\":%s}")},
	{"journalctl -o export", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			return fmt.Appendf(b, "__REALTIME_TIMESTAMP=1\n_HOSTNAME=a\nMESSAGE=%s\n\n", line)
		})
	}},
	{"gcloud's YAML", func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, timestamp string) []byte {
			return fmt.Appendf(b, "---\ninsertId: a\ntextPayload: '%s'\ntimestamp: '%s'\n", bytes.ReplaceAll(line, []byte{'\''}, []byte("''")), timestamp)
		})
	}},
	// A power failure can leave NUL bytes at the end of a file.
	{"NUL tail", func(log []byte, _ bool) []byte { return append(bytes.Clone(log), make([]byte, 3000)...) }},
}

// convertLines calls appendLine for each line of log and returns the accumulated output.
// appendLine receives the line without its newline, and a timestamp in the format that
// container runtimes use.
func convertLines(log []byte, appendLine func(b []byte, line []byte, timestamp string) []byte) (out []byte) {
	for line := range bytes.Lines(log) {
		out = appendLine(out, bytes.TrimSuffix(line, []byte{'\n'}), "2026-11-27T12:00:00.000000001Z")
	}
	return out
}

// splitLine splits text into fragments of at most fragmentLen bytes. It splits only at
// rune boundaries, so that each fragment can be encoded as a JSON string.
func splitLine(text []byte) (parts [][]byte) {
	for len(text) > fragmentLen {
		n := fragmentLen
		for !utf8.RuneStart(text[n]) {
			n--
		}
		parts = append(parts, text[:n])
		text = text[n:]
	}
	return append(parts, text)
}

// wrapEach returns a [Form.Convert] function that encodes each line as a JSON string and
// substitutes it into format.
func wrapEach(format string) func([]byte, bool) []byte {
	return func(log []byte, _ bool) []byte {
		return convertLines(log, func(b []byte, line []byte, _ string) []byte {
			return fmt.Appendf(b, format+"\n", quote(line))
		})
	}
}

// wrapAll is like wrapEach, but it joins the wrapped lines into a single JSON value that
// starts with begin and finishes with end.
func wrapAll(begin, format, end string) func([]byte, bool) []byte {
	return func(log []byte, chained bool) []byte {
		lines := bytes.TrimSuffix(wrapEach(format)(log, chained), []byte{'\n'})
		return slices.Concat([]byte(begin), bytes.ReplaceAll(lines, []byte{'\n'}, []byte{','}), []byte(end+"\n"))
	}
}

// withIndent returns a [Form.Convert] function that pretty-prints the output of convert.
func withIndent(convert func([]byte, bool) []byte) func([]byte, bool) []byte {
	return func(log []byte, chained bool) []byte {
		var b bytes.Buffer
		must(json.Indent(&b, convert(log, chained), "", "    "))
		return b.Bytes()
	}
}

func addPrefix(log []byte, prefix string) []byte {
	return convertLines(log, func(b []byte, line []byte, _ string) []byte {
		return append(append(append(b, prefix...), line...), '\n')
	})
}

// ReverseMembers sorts the members of each JSON object by name, in reverse order. Member
// order varies in practice: Vault writes "time" and "type" last, whereas OpenBao writes
// them first.
func ReverseMembers(raw []byte) []byte {
	switch {
	case bytes.HasPrefix(raw, []byte{'['}):
		var elements []json.RawMessage
		must(json.Unmarshal(raw, &elements))
		var out [][]byte
		for _, element := range elements {
			out = append(out, ReverseMembers(element))
		}
		return joinAndEnclose('[', out, ']')
	case bytes.HasPrefix(raw, []byte{'{'}):
		var members map[string]json.RawMessage
		must(json.Unmarshal(raw, &members))
		var out [][]byte
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(members))) {
			out = append(out, slices.Concat(quote(name), []byte{':'}, ReverseMembers(members[name])))
		}
		return joinAndEnclose('{', out, '}')
	}
	return raw
}

func joinAndEnclose(open byte, parts [][]byte, end byte) []byte {
	return slices.Concat([]byte{open}, bytes.Join(parts, []byte{','}), []byte{end})
}

func quote[T ~string | ~[]byte](text T) []byte {
	out, err := json.Marshal(string(text))
	must(err) // a string always marshals
	return out
}

// must panics if err is not nil. Test logs are always valid JSON.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Gzip compresses each part as a separate gzip member, like `cat a.gz b.gz`.
func Gzip[T ~string | ~[]byte](parts ...T) []byte {
	var b bytes.Buffer
	for _, part := range parts {
		z := gzip.NewWriter(&b)
		_, err := z.Write([]byte(part))
		must(errors.Join(err, z.Close())) // writing to a buffer cannot fail
	}
	return b.Bytes()
}
