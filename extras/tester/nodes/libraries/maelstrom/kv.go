package maelstrom

import (
	"bytes"
	"encoding/json"
)

// Maelstrom's error codes. Only Indeterminate allows the request to take effect.
const (
	Unavailable        = 11
	Indeterminate      = 13
	KeyDoesNotExist    = 20
	PreconditionFailed = 22
)

// Command is a lin-kv request: read, write or cas.
type Command struct {
	Type  string          `json:"type"`
	Key   json.RawMessage `json:"key"`
	Value json.RawMessage `json:"value,omitempty"`
	From  json.RawMessage `json:"from,omitempty"`
	To    json.RawMessage `json:"to,omitempty"`
}

// Command decodes the body of a client's request.
func (m Message) Command() (command Command) {
	m.Decode(&command)
	return command
}

// Store is the state machine. Keys and values are compared as JSON text. The
// store is volatile: a restarted node rebuilds it from the log.
type Store map[string]json.RawMessage

// Apply executes command and returns the response for the client.
func (s Store) Apply(command Command) Body {
	key := string(command.Key)
	current, exists := s[key]
	switch {
	case command.Type == "write":
		s[key] = command.Value
		return Body{"type": "write_ok"}
	case !exists:
		return Error(KeyDoesNotExist, "key does not exist")
	case command.Type == "read":
		return Body{"type": "read_ok", "value": current}
	case !bytes.Equal(current, command.From):
		return Error(PreconditionFailed, "value differs")
	default:
		s[key] = command.To
		return Body{"type": "cas_ok"}
	}
}

// Error returns an error response.
func Error(code int, text string) Body {
	return Body{"type": "error", "code": code, "text": text}
}
