package writepath

// MaxNesting bounds the depth of custom objects, of CRDs and of the results of mutations.
const MaxNesting = 160

// TooDeep reports whether JSON is nested more than MaxNesting levels deep.
func TooDeep(data []byte) bool {
	depth := 0
	quoted := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '}' || c == ']':
			depth--
		case c == '{' || c == '[':
			depth++
			if depth > MaxNesting {
				return true
			}
		}
	}
	return false
}
