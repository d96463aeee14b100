package report

import "testing"

func TestRetirementsAreBounded(t *testing.T) {
	rs := revocations{retirements: map[string][]*retirement{}, retiredBy: map[version]*retirement{}}
	rs.addRetirement(&Change{Key: "es"}, 1, 1)
	if len(rs.retirements) != 0 {
		t.Error("a change that retired no version was kept")
	}
	for range maxVersions + 1 {
		rs.addRetirement(&Change{Key: "es"}, 1, 2)
	}
	if got := len(rs.retirements["es"]); got != maxVersions {
		t.Errorf("kept %d retirements, want %d", got, maxVersions)
	}
}
