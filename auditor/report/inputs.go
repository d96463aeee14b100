package report

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"signet/auditor/logscan"
)

// An InputFile is a log file as it was before the logs were read.
type InputFile struct {
	SourceFile

	info os.FileInfo // nil for stdin
}

// InputFiles describes the files of the given [SourceFile.Log]. Call it before they are read.
func InputFiles(log string, paths []string) (files []InputFile) {
	for _, path := range paths {
		info, _ := os.Stat(path) // reading the log reports the error
		files = append(files, InputFile{SourceFile: SourceFile{Log: log, File: path}, info: info})
	}
	return files
}

var errRotated = errors.New("the file was rotated")

// HashInputs returns each file's size and SHA-256 hash, so that an auditor can identify the file
// later.
func (c *Collector) HashInputs(inputs []InputFile) (files []SourceFile, err error) {
	for _, in := range inputs {
		switch err := in.addHash(); {
		case errors.Is(err, errRotated), errors.Is(err, os.ErrNotExist):
			c.AddNote("%s is listed without its hash, because it was rotated or replaced during the run.", in.File)
		case err != nil:
			return nil, fmt.Errorf("hashing %s: %w", in.File, err)
		}
		files = append(files, in.SourceFile)
	}
	return files, nil
}

// addHash sets Bytes and SHA256. It ignores data that is appended while the file is being hashed.
func (in *InputFile) addHash() error {
	if in.info == nil || !in.info.Mode().IsRegular() {
		return nil // stdin or a pipe cannot be read again
	}

	f, err := os.Open(in.File)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read-only

	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !logscan.OnlyGrew(in.info, info) {
		return errRotated
	}

	h := sha256.New()
	n, err := io.Copy(h, io.LimitReader(f, info.Size()))
	in.Bytes = int(n)
	in.SHA256 = hex.EncodeToString(h.Sum(nil))
	return err
}
