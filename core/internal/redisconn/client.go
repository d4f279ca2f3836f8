package redisconn

import (
	"reflect"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
)

// multiDBClient matches *redis.MultiDBClient, which exists since go-redis 9.24.
type multiDBClient interface{ ActiveDatabaseID() int }

// checkClient returns an error if rdb, which [unwrapClient] has returned, cannot hold locks.
func checkClient(rdb redis.UniversalClient) error {
	const advice = "use a client of one server, a Sentinel set or a Cluster"

	if isNil(rdb) {
		return unsafeClient("the Redis client is nil")
	}
	switch rdb.(type) {
	case *redis.Ring:
		return unsafeClient("%T moves keys off a server that is briefly unreachable, which allows two holders: %s", rdb, advice)
	case multiDBClient:
		return unsafeClient("%T switches between independent databases, which allows two holders: %s", rdb, advice)
	}
	return nil
}

func isNil(rdb redis.UniversalClient) bool {
	v := reflect.ValueOf(rdb)
	return !v.IsValid() || (v.Kind() == reflect.Pointer && v.IsNil())
}

// unwrapClient returns the go-redis client inside a type such as struct{ redis.UniversalClient },
// or rdb itself if there is none. The interface does not reveal the topology, the pool size or the
// dialer, and every guarantee depends on them.
func unwrapClient(rdb redis.UniversalClient) redis.UniversalClient {
	const maxDepth = 8 // a wrapper may refer to itself

	for range maxDepth {
		if isNil(rdb) {
			break
		}
		switch rdb.(type) {
		case *redis.Client, *redis.ClusterClient, *redis.Ring, multiDBClient:
			return rdb
		}

		inner, ok := clientField(reflect.Indirect(reflect.ValueOf(rdb)))
		if !ok {
			break
		}
		rdb = inner
	}
	return rdb
}

// clientField returns the client that a struct embeds or, failing that, its only field that is one.
func clientField(wrapper reflect.Value) (rdb redis.UniversalClient, ok bool) {
	if wrapper.Kind() != reflect.Struct {
		return nil, false
	}
	if !wrapper.CanAddr() {
		addressable := reflect.New(wrapper.Type()).Elem()
		addressable.Set(wrapper)
		wrapper = addressable
	}

	found := 0
	for i := range wrapper.NumField() {
		field := wrapper.Type().Field(i)
		if !field.Type.Implements(reflect.TypeFor[redis.UniversalClient]()) {
			continue
		}

		// NewAt makes an unexported field readable.
		value := reflect.NewAt(field.Type, wrapper.Field(i).Addr().UnsafePointer()).Elem()
		rdb, _ = value.Interface().(redis.UniversalClient)
		if field.Anonymous {
			return rdb, true
		}
		found++
	}
	return rdb, found == 1
}

// withoutRetries returns a client on the same connections that obeys context deadlines and never
// retries. Before go-redis 9.24 such a clone has no hooks, so a client that is already configured
// that way is returned unchanged.
func withoutRetries(client *redis.Client) *redis.Client {
	o := client.Options()

	// After go-redis has applied its defaults, 0 means no timeout and a negative value disables
	// deadlines altogether.
	readInterferes := o.ReadTimeout != 0 && o.ReadTimeout < driver.TripLimit
	writeInterferes := o.WriteTimeout != 0 && o.WriteTimeout < driver.TripLimit
	obeysContext := o.ContextTimeoutEnabled && !readInterferes && !writeInterferes
	if obeysContext && o.MaxRetries == 0 {
		return client
	}

	clone := client.WithTimeout(driver.TripLimit)
	clone.Options().ContextTimeoutEnabled = true
	clone.Options().MaxRetries = 0
	return clone
}

// mayBlockInSetup reports whether setting up a connection calls user code, which may ignore the
// context.
func mayBlockInSetup(o *redis.Options) bool {
	hasProvider := o.CredentialsProvider != nil || o.CredentialsProviderContext != nil || o.StreamingCredentialsProvider != nil
	return hasProvider || o.OnConnect != nil
}

// poolStats returns the client's statistics, or nil for a client that rdb.WithTimeout has returned
// in go-redis 9.17. Such a clone lacks its pub/sub pool, and panics here and on subscribing.
func poolStats(client *redis.Client) *redis.PoolStats {
	defer func() { _ = recover() }()
	return client.PoolStats()
}

// idleConns returns the number of idle connections, all of which may be stale.
func idleConns(client *redis.Client) int {
	stats := poolStats(client)
	if stats == nil {
		return client.Options().PoolSize
	}

	// Newer versions of go-redis have a separate pool for pipelines.
	idle := int(stats.IdleConns)
	if pipelines := reflect.ValueOf(*stats).FieldByName("PipelineStats"); pipelines.IsValid() && !pipelines.IsNil() {
		idle += int(pipelines.Elem().FieldByName("IdleConns").Uint())
	}
	return idle
}
