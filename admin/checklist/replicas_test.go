package checklist

import (
	"context"
	"testing"

	"signet/admin/replicas"
	"signet/clients"
	"signet/redis/redisstate"
)

type fixedReports struct {
	reports  []redisstate.Report
	complete bool
}

func (f fixedReports) Read(context.Context) ([]redisstate.Report, bool, error) {
	return f.reports, f.complete, nil
}

func TestReplicasItem(t *testing.T) {
	report := func(name, settings string) redisstate.Report {
		return redisstate.Report{Name: name, Version: "1.0", Clients: map[string]clients.Digest{"orders": {Settings: settings}}}
	}
	same := []redisstate.Report{report("a", "new"), report("b", "new")}
	different := []redisstate.Report{report("a", "new"), report("b", "old")}

	for name, c := range map[string]struct {
		source fixedReports
		result Result
		text   string
	}{
		"same":                     {fixedReports{same, true}, OK, "{a runs 1.0 with 1 client } {b runs 1.0 with 1 client }"},
		"different":                {fixedReports{different, true}, ToDo, "b runs 1.0 with 1 client, and differs"},
		"incomplete":               {fixedReports{same, false}, ToDo, "a replica may be missing"},
		"different and incomplete": {fixedReports{different, false}, ToDo, "differs"},
		"none":                     {fixedReports{}, ToDo, "no replica reports"},
	} {
		t.Run(name, func(t *testing.T) {
			comparison, err := replicas.Compare(t.Context(), c.source, replicas.Files{})
			if err != nil {
				t.Fatal(err)
			}

			l := New()
			l.addComparison(comparison)

			l.want(t, "replicas", c.result, c.text)
		})
	}
}
