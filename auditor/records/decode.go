package records

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/go-json-experiment/json"

	"signet/audit"
	"signet/auditor/logscan"
)

// decode decodes every field of a record. Some log shippers rewrite integers as strings or
// floats, and lists as comma-separated strings, so decode accepts those forms too.
func decode(text []byte) (audit.Record, error) {
	var record audit.Record
	err := json.Unmarshal(text, &record)
	if err == nil {
		return record, nil
	}

	record = audit.Record{}
	var members map[string]logscan.Text
	logscan.Decode(text, &members)
	fields := reflect.ValueOf(&record).Elem()
	for i := range fields.NumField() {
		name, _, _ := strings.Cut(fields.Type().Field(i).Tag.Get("json"), ",")
		if member := members[name]; member != nil && !setField(fields.Field(i), member) {
			return audit.Record{}, fmt.Errorf("reading a record: %w", err)
		}
	}
	return record, nil
}

func setField(field reflect.Value, member logscan.Text) bool {
	switch field.Kind() { //nolint:exhaustive // covers every field of Record
	case reflect.String:
		field.SetString(string(member))
	case reflect.Int, reflect.Int64:
		n, ok := member.Integer()
		field.SetInt(n)
		return ok
	case reflect.Uint32, reflect.Uint64:
		n, ok := member.Integer()
		if !ok || n < 0 || field.OverflowUint(uint64(n)) {
			return false
		}
		field.SetUint(uint64(n))
	case reflect.Slice:
		var texts []string
		if json.Unmarshal(member, &texts) != nil {
			texts = strings.Split(string(member), ",")
		}
		field.Set(reflect.MakeSlice(field.Type(), len(texts), len(texts)))
		for i, text := range texts {
			field.Index(i).SetString(text)
		}
	default: // Time is the only field of another kind
		at := member.Time()
		field.Set(reflect.ValueOf(at))
		return !at.IsZero()
	}
	return true
}
