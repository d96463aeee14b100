package revocationlog

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"signet/vaultkeys/vaultapi"
)

// Erase erases the expired entries of the head, and the oldest segments as far as all their
// entries have expired. It writes nothing if there are none.
func (l *Log) Erase(ctx context.Context) error {
	head, err := l.load(ctx, headName)
	if err != nil {
		return err
	}

	earliest, _ := l.clocks()
	first := head.First
	for ; first < head.Number; first++ {
		s, err := l.loadFull(ctx, head, first)
		if err != nil {
			return err
		}
		erased, kept := s.eraseExpired(earliest)
		if kept > 0 {
			break
		}
		if erased == 0 {
			continue
		}
		// The head counts the segment until it is empty, so that a crash leaves no entries behind.
		err = l.store(ctx, l.slotName(first), s)
		if errors.Is(err, vaultapi.ErrBadRequest) { // another replica is erasing too
			return nil
		}
		if err != nil {
			return err
		}
	}

	if erased, _ := head.eraseExpired(earliest); erased == 0 && first == head.First {
		return nil
	}
	_, err = l.updateHead(ctx, func(s *segment) error {
		if s.Log == head.Log && first <= s.Number {
			s.First = max(s.First, first)
		}
		s.eraseExpired(earliest)
		return nil
	})
	return err
}

// Check reads the whole log, and returns [ErrUnreadable] if [Log.Replace] is needed. A log that
// was never written is not an error. Unlike a replica, the caller must be allowed to read the
// secrets' metadata.
func (l *Log) Check(ctx context.Context) error {
	head, err := l.Read(ctx)
	if err != nil {
		return err
	}

	// These two are not replayed, but a deleted secret cannot be written without its version.
	for _, name := range []string{headName, l.slotName(head.segment.Number)} {
		if _, deleted, err := l.metadata(ctx, name); err != nil {
			return err
		} else if deleted {
			return fmt.Errorf("%w: %s/%s was deleted", ErrUnreadable, l.cfg.Path, name)
		}
	}

	// Start with the newest segment, and stop at any that a busy log has dropped meanwhile.
	for number := head.segment.Number - 1; number >= head.segment.First; number-- {
		if _, err := l.loadFull(ctx, head.segment, number); err != nil {
			if current, readErr := l.Read(ctx); readErr != nil || current.segment.First > number {
				return readErr
			}
			return err
		}
	}
	return nil
}

// Replace replaces an unreadable log with one that has all that can still be read of it. That
// logs no user out. The caller needs the same permissions as for [Log.Check].
func (l *Log) Replace(ctx context.Context) error {
	head, err := l.load(ctx, headName)
	if err != nil && !errors.Is(err, ErrUnreadable) {
		return err
	}
	if len(head.Writes) == 0 {
		l.start(head)
		if err := l.overwrite(ctx, headName, head); err != nil {
			return err
		}
	}

	// An empty segment takes the place of each one that is lost. The head's own slot is unused, so
	// it gets another log's ID.
	for number := head.First; number <= head.Number; number++ {
		slot, err := l.load(ctx, l.slotName(number))
		if err != nil && !errors.Is(err, ErrUnreadable) {
			return err
		}
		if slot.Log == head.Log && slot.Number >= number { // a busy log may have reused the slot
			continue
		}
		empty := &segment{Number: number, version: slot.version}
		l.start(empty)
		if number < head.Number {
			empty.Log = head.Log
		}
		if err := l.overwrite(ctx, l.slotName(number), empty); err != nil {
			return err
		}
	}
	return nil
}

// overwrite is like store, but also replaces a deleted secret. It leaves a secret alone that a
// replica has written since it was read.
func (l *Log) overwrite(ctx context.Context, name string, s *segment) error {
	version, deleted, err := l.metadata(ctx, name)
	if err != nil {
		return err
	}
	if deleted {
		s.version = version
	}
	if s.version != version {
		return nil
	}
	return l.store(ctx, name, s)
}

// MetadataPath returns the directory of the metadata of the log at path.
func MetadataPath(path string) string { return strings.Replace(path, "/data/", "/metadata/", 1) }

// metadata returns a secret's version, which is 0 if it was never written, and whether that
// version was deleted.
func (l *Log) metadata(ctx context.Context, name string) (version int, deleted bool, err error) {
	var secret struct {
		Version int `json:"current_version"`
	}
	_, err = l.cfg.Vault.Read(ctx, MetadataPath(l.cfg.Path)+"/"+name, &secret)
	if errors.Is(err, vaultapi.ErrNotFound) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}

	_, err = l.cfg.Vault.Read(ctx, l.cfg.Path+"/"+name, nil)
	if errors.Is(err, vaultapi.ErrNotFound) {
		return secret.Version, secret.Version > 0, nil
	}
	return secret.Version, false, err
}
