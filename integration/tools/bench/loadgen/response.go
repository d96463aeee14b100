package loadgen

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
)

var errMalformed = errors.New("malformed or unsupported HTTP/1.1 response")

// A reader parses the status and body of HTTP responses (RFC 9112), using a fraction of the
// CPU time that net/http would. It supports only what Go servers send: bodies that have a
// Content-Length or are chunked.
type reader struct {
	in   *bufio.Reader
	body []byte // reused for each response
}

// framing describes how a response body is delimited.
type framing struct {
	chunked bool
	length  int // Content-Length, or -1 if there is none
}

// maxLength is the largest Content-Length accepted. It exceeds the size of any expected
// body.
const maxLength = 16 << 20

// next reads one response. The body is valid until the next call.
func (r *reader) next() (status int, body []byte, err error) {
	status, err = r.readStatus()
	if err != nil {
		return 0, nil, err
	}
	f, err := r.readHeader()
	if err != nil {
		return 0, nil, err
	}
	if err := r.readBody(f); err != nil {
		return 0, nil, fmt.Errorf("reading the response body: %w", err)
	}
	return status, r.body, nil
}

// readStatus reads the status line. It rejects status codes that do not allow a body.
func (r *reader) readStatus() (int, error) {
	line, err := r.readLine()
	if err != nil {
		return 0, err
	}
	status := 0
	if rest, ok := bytes.CutPrefix(line, []byte("HTTP/1.1 ")); ok && len(rest) >= 3 {
		status, _ = strconv.Atoi(string(rest[:3])) // 0 if invalid
	}
	if status < 200 || status == http.StatusNoContent || status == http.StatusNotModified {
		return 0, fmt.Errorf("%w: status line %q", errMalformed, line)
	}
	return status, nil
}

// readHeader reads the header fields and the empty line that follows them.
func (r *reader) readHeader() (framing, error) {
	f := framing{length: -1}
	for {
		line, err := r.readLine()
		if err != nil {
			return framing{}, err
		}
		if len(line) == 0 {
			return f, nil
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimSpace(value)
		switch {
		case bytes.EqualFold(name, []byte("Content-Length")):
			f.length, err = strconv.Atoi(string(value))
			if err != nil || f.length < 0 || f.length > maxLength {
				return framing{}, fmt.Errorf("%w: invalid Content-Length %q", errMalformed, value)
			}
		case bytes.EqualFold(name, []byte("Transfer-Encoding")):
			f.chunked = string(value) == "chunked"
		}
	}
}

// readBody reads a body into r.body.
func (r *reader) readBody(f framing) error {
	if f.chunked {
		return r.readChunks()
	}
	if f.length < 0 {
		return fmt.Errorf("%w: the body has no Content-Length and is not chunked", errMalformed)
	}
	r.body = slices.Grow(r.body[:0], f.length)[:f.length]
	_, err := io.ReadFull(r.in, r.body)
	return err
}

// readChunks reads a chunked body into r.body. It returns an error if the body is followed
// by trailer fields.
func (r *reader) readChunks() error {
	body := bytes.NewBuffer(r.body[:0])
	if _, err := body.ReadFrom(httputil.NewChunkedReader(r.in)); err != nil {
		return err
	}
	r.body = body.Bytes()
	line, err := r.readLine()
	if err != nil {
		return err
	}
	if len(line) > 0 {
		return fmt.Errorf("%w: unexpected %q after the last chunk", errMalformed, line)
	}
	return nil
}

// readLine returns the next line without its CRLF.
func (r *reader) readLine() ([]byte, error) {
	line, err := r.in.ReadSlice('\n')
	if err != nil {
		return nil, fmt.Errorf("reading a response: %w", err)
	}
	return bytes.TrimSuffix(line, []byte("\r\n")), nil
}
