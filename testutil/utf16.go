package testutil

import (
	"encoding/binary"
	"unicode/utf16"
)

// UTF16 encodes text as the > operator of Windows PowerShell does: little-endian, after a
// byte order mark.
func UTF16(text string) string {
	data := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		data = binary.LittleEndian.AppendUint16(data, unit)
	}
	return string(data)
}
