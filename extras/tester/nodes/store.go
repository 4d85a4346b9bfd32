// A Go port of the key-value store in threads.py, using goroutines.
package main

import (
	"encoding/json"
	"math/rand"
	"os"
	"sync"
	"time"
)

type object = map[string]any

type message struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body object `json:"body"`
}

var (
	lock sync.Mutex
	data = map[any]any{}
)

func send(src, dest string, body object) {
	line, _ := json.Marshal(message{src, dest, body})
	os.Stdout.Write(append(line, '\n'))
}

func gossip(me string, nodes []any) {
	for {
		time.Sleep(time.Duration(50+rand.Intn(100)) * time.Millisecond)
		send(me, nodes[rand.Intn(len(nodes))].(string), object{"type": "gossip", "clock": time.Now().UnixMicro()})
	}
}

func apply(body object) object {
	lock.Lock()
	defer lock.Unlock()
	switch key := body["key"]; {
	case body["type"] == "read":
		return object{"type": "read_ok", "value": data[key]}
	case body["type"] == "write":
		data[key] = body["value"]
		return object{"type": "write_ok"}
	case data[key] == body["from"]:
		data[key] = body["to"]
		return object{"type": "cas_ok"}
	}
	return object{"type": "error", "code": 22}
}

func serve(m message) {
	switch {
	case m.Body["type"] == "gossip":
	case m.Body["type"] == "init":
		send(m.Dest, m.Src, object{"type": "init_ok", "in_reply_to": m.Body["msg_id"]})
		gossip(m.Dest, m.Body["node_ids"].([]any))
	case m.Dest == "n0":
		answer := apply(m.Body)
		answer["in_reply_to"] = m.Body["msg_id"]
		send(m.Dest, m.Src, answer)
	default:
		send(m.Src, "n0", m.Body)
	}
}

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var m message
		if input.Decode(&m) != nil {
			return
		}
		go serve(m)
	}
}
