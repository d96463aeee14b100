package strictyaml

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// joinColons repairs the list items that the lexer has split at a colon. Anywhere inside braces
// it reads [orders:read] as [{orders: read}], although a colon without a following space is part
// of the string (YAML 1.2.2 section 7.3.3). It leaves {name:x} alone, which can only be meant as a mapping.
func joinColons(tokens token.Tokens) token.Tokens {
	joined := make(token.Tokens, 0, len(tokens))
	var brackets []token.Type // the open ones
	start := 0                // of the current item in joined
	for _, t := range tokens {
		switch t.Type { //nolint:exhaustive // other tokens are part of an item
		case token.CollectEntryType, token.SequenceEndType, token.CommentType:
			if n := len(brackets); n > 1 && brackets[n-1] == token.SequenceStartType {
				if item := joinItem(joined[start:]); item != nil {
					joined = joined[:start]
					joined.Add(item)
				}
			}
			if t.Type == token.SequenceEndType {
				brackets = brackets[:max(0, len(brackets)-1)]
			}
		case token.MappingEndType:
			brackets = brackets[:max(0, len(brackets)-1)]
		case token.MappingStartType, token.SequenceStartType:
			brackets = append(brackets, t.Type)
		default:
			joined.Add(t)
			continue
		}

		joined.Add(t)
		start = len(joined)
	}
	return joined
}

// joinItem returns the string that the tokens of a list item form outside braces, where the lexer
// is right. It returns nil if they contain no colon or form something else, such as [a: b].
func joinItem(parts token.Tokens) *token.Token {
	if !slices.ContainsFunc(parts, func(t *token.Token) bool { return t.Type == token.MappingValueType }) {
		return nil
	}
	var text strings.Builder
	for _, t := range parts {
		text.WriteString(t.Origin)
	}
	list := lexer.Tokenize("[" + strings.TrimSpace(text.String()) + " ]")
	if len(list) != 3 || list[1].Type != token.StringType {
		return nil
	}
	return token.String(list[1].Value, text.String(), parts[0].Position)
}
