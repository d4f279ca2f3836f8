package rpc

import "slices"

// Metadata is a header or trailer in the form of grpc-go: names are in lower case, and the values of
// a name that ends in "-bin" are raw bytes.
type Metadata = map[string][]string

// Added returns the values that were appended to before to give after. It returns false if any were
// replaced or removed, which a replay cannot repeat.
func Added[M ~Metadata](before, after M) (M, bool) {
	for name, old := range before {
		values := after[name]
		if len(values) < len(old) || !slices.Equal(values[:len(old)], old) {
			return nil, false
		}
	}

	added := M{}
	for name, values := range after {
		if appended := values[len(before[name]):]; len(appended) > 0 {
			added[name] = slices.Clone(appended)
		}
	}
	return added, true
}

// isReplayable reports whether metadata of this name is stored with a response. Cookies belong to
// one client, and the rest is set by the protocol of each call.
func isReplayable(name string) bool {
	switch name {
	case "set-cookie", ReplayedHeader,
		"accept-encoding", "connection", "content-encoding", "content-length", "content-type", "date",
		"host", "te", "trailer", "transfer-encoding", "user-agent",
		"connect-accept-encoding", "connect-content-encoding", "connect-protocol-version", "connect-timeout-ms",
		"grpc-accept-encoding", "grpc-encoding", "grpc-message", "grpc-message-type", "grpc-status",
		"grpc-status-details-bin", "grpc-timeout":
		return false
	default:
		return true
	}
}
