package transit_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"signet/vaultkeys/transit"
)

var encodings = []*base64.Encoding{base64.RawURLEncoding, base64.StdEncoding}

// FuzzParseSignature checks that only canonical input is accepted, so that no signature has
// two valid encodings.
func FuzzParseSignature(f *testing.F) {
	for _, seed := range []string{
		"vault:v1:AAAA", "vault:v10:_-8", "vault:v1:+/8=", "vault:v0:AAAA", "vault:v01:AAAA", "vault:v-1:AAAA", "vault:v+1:AAAA",
		"vault:v1:", "vault:v:AAAA", "vault:v1:AAA\n", "vault:v1:AAB", "vault:v1:AA==", "vault:v99999999999999999999:AAAA", "VAULT:v1:AAAA",
		"vault:v1:AAAA:AAAA", "", "vault:v1", "vault:v１:AAAA",
	} {
		f.Add(seed, false)
		f.Add(seed, true)
	}

	f.Fuzz(func(t *testing.T, text string, std bool) {
		encoding := encodings[0]
		if std {
			encoding = encodings[1]
		}

		version, sig, err := transit.ParseSignature([]byte(text), encoding)
		if err != nil {
			if version != 0 || sig != nil {
				t.Errorf("got version %d and %d bytes along with an error", version, len(sig))
			}
			return
		}
		if version < 1 || len(sig) == 0 {
			t.Errorf("got version %d and %d bytes, want a positive version and a non-empty signature", version, len(sig))
		}

		canonical := "vault:v" + strconv.Itoa(version) + ":" + encoding.EncodeToString(sig)
		if text != canonical {
			t.Errorf("accepted %q, a non-canonical form of %q", text, canonical)
		}
	})
}

func TestParseSignatureRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		version := rapid.IntRange(1, 999_999_999).Draw(t, "version")
		want := rapid.SliceOfN(rapid.Byte(), 1, 600).Draw(t, "signature")
		encoding := rapid.SampledFrom(encodings).Draw(t, "encoding")
		text := "vault:v" + strconv.Itoa(version) + ":" + encoding.EncodeToString(want)
		gotVersion, got, err := transit.ParseSignature([]byte(text), encoding)
		if err != nil {
			t.Fatalf("ParseSignature(%s): %v", text, err)
		}
		if gotVersion != version {
			t.Errorf("ParseSignature(%s): got version %d, want %d", text, gotVersion, version)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("ParseSignature(%s): got signature %x, want %x", text, got, want)
		}
	})
}

// FuzzParseHMAC checks that every accepted input is the canonical encoding of 32 bytes.
func FuzzParseHMAC(f *testing.F) {
	mac := base64.StdEncoding.EncodeToString(make([]byte, sha256.Size))
	for _, seed := range []string{"vault:v1:" + mac, "vault:v2:" + mac, "vault:v1:" + mac + "\n", "vault:v1:", "vault:v01:" + mac, ""} {
		f.Add(seed, 1)
	}
	f.Fuzz(func(t *testing.T, text string, version int) {
		got, err := transit.ParseHMAC(text, version)
		if err != nil {
			return
		}
		if len(got) != sha256.Size {
			t.Fatalf("ParseHMAC returned %d bytes, want 32", len(got))
		}
		canonical := "vault:v" + strconv.Itoa(version) + ":" + base64.StdEncoding.EncodeToString(got)
		if text != canonical {
			t.Fatalf("accepted %q, a non-canonical form of %q", text, canonical)
		}
	})
}
