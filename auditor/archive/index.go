package archive

import (
	"path/filepath"
	"time"
)

// An Index finds the files of many days. [Pattern.Day] lists a directory that may have an entry for
// every day, so calling it for each would take quadratic time. An Index does not see later changes,
// and is not safe for concurrent use.
type Index struct {
	pattern Pattern
	lookups int
	years   map[string]*yearListing
}

// A yearListing holds the files of a year.
type yearListing struct {
	files  []string
	months map[string][]string // filled on demand
}

// directLookups is how many days an Index looks up one by one, because that many cost less than
// listing a year.
const directLookups = 35

// NewIndex returns an Index for p. It does not list anything yet.
func NewIndex(p Pattern) *Index { return &Index{pattern: p, years: map[string]*yearListing{}} }

// Day is like [Pattern.Day].
func (x *Index) Day(at time.Time) ([]string, error) {
	if x.lookups++; x.lookups <= directLookups {
		return x.pattern.Day(at)
	}

	year, month := at.UTC().Format("2006"), at.UTC().Format("01")
	listing, listed := x.years[year]
	if !listed {
		listing = x.pattern.listYear(year)
		x.years[year] = listing
	}
	if listing == nil { // the failure may not concern this day
		return x.pattern.Day(at)
	}

	if _, ok := listing.months[month]; !ok {
		listing.months[month] = matching(x.pattern.fill(year, month, twoDigits), listing.files)
	}
	return withoutCopies(matching(x.pattern.Glob(at), listing.months[month])), nil
}

const twoDigits = "[0-9][0-9]"

// listYear returns nil if the listing may be incomplete.
func (p Pattern) listYear(year string) *yearListing {
	inYear := func(p Pattern) string { return p.fill(year, twoDigits, twoDigits) }
	all := inYear(p)
	if filepath.Clean(all) != all { // Glob treats such a pattern differently once it has wildcards
		return nil
	}
	if Pattern(all).CheckUndated() != nil || p.checkDirectories(inYear) != nil {
		return nil
	}
	files, err := globSettled(filepath.Glob, all)
	if err != nil {
		return nil
	}
	return &yearListing{files: files, months: map[string][]string{}}
}

// matching returns those results of [filepath.Glob] that also match a narrower pattern.
func matching(pattern string, files []string) (matches []string) {
	for _, file := range files {
		if matched, _ := filepath.Match(pattern, file); matched { // Glob has accepted the pattern
			matches = append(matches, file)
		}
	}
	return matches
}
