// Package redisconn sends commands through a user's go-redis client, each within [driver.TripLimit].
// It does not know what they mean; package redisstore has the lock protocol.
//
// A caller fills in a [Request] and passes it to these methods of a [Router], in this order:
//
//   - [Router.Prepare] learns the Cluster's slots and the effect of the client's hooks.
//   - [Router.Send] or [Router.Execute] finds the key's server, and retries while there is no reply.
//     A node combines concurrent requests to one server into pipelines.
//   - [Router.Reroute] reports whether another node of a Cluster may do better.
//   - [Router.ClassifyError] says what a failure means. A missing reply is an outage only if a probe
//     on a fresh connection fails too.
//
// # Assumptions about go-redis
//
// The package relies on the following, little of which go-redis documents. Each item names the tests
// that pin it; "store" marks one in redisstore. Run them with make newest before supporting a new
// version.
//
// Clients:
//
//   - WithTimeout returns a clone that shares the pool and has its own Options, and changes to those
//     take effect: TestClient_NotChangedOrClosed, TestNetwork_ServerHangs.
//   - In 9.17 such a clone panics in PoolStats and cannot subscribe: TestClient_FromWithTimeout.
//   - In 9.17 cloning races with the set-up of a connection: TestClient_FirstConcurrentCallsOnCluster.
//   - A MultiDBClient has the method ActiveDatabaseID: TestCheck_RefusesMultiDBClient.
//   - A closed client fails with ErrClosed, also in a subscription: TestClient_Closed,
//     TestClient_ReplacedInsideWrapper.
//
// Commands:
//
//   - MarshalBinary is called once for each write of an argument: TestWriteCount_UndisturbedCall,
//     TestWriteCount_ReleaseReplyIsLost (store).
//   - The context's Deadline is read again before each read and write: TestSlowSetup,
//     TestNetwork_LostReplies (store).
//   - Exec returns the error of a connection's set-up, which it may not put on the commands:
//     TestRefusals_AreClassified, TestNoOutage_WrongSetup.
//   - In 9.17 the same goes for a connection that is closed between the write and the read:
//     TestNetwork_ClosedBetweenWriteAndRead.
//   - Process may return before the reply, but Err then waits for it: TestClient_AsyncAutoPipeliner.
//   - A malformed reply may cause a panic, on the calling goroutine: TestNetwork_GarbageReplies.
//
// Connections:
//
//   - A connection is dropped after a network error or READONLY, and PoolStats counts the idle ones,
//     in PipelineStats too if that exists: TestStaleConnections, TestIdleConns_CountsEveryPool.
//   - A failed dial has already been repeated, and is a net.OpError: TestNetwork_ConnectionRefused,
//     TestCluster_DeadMasterIsDialedOnce.
//   - Options.Dialer is always set, and connects without the pool: TestOutage_ServerIsDown.
//   - Only user code can block the set-up past the deadline: TestNoOutage_ClientIsInTheWay.
//
// Hooks:
//
//   - Conn copies the client's hooks, and a hook that is added last runs last. On a Cluster client, a
//     canceled context stops a command only after the hooks: TestHooks_RewritingAppliesToEveryCommand.
//   - Such a command ends with the context's Err: TestHooks_DryRunOnClusterShowsNoError.
//   - A clone has no hooks before 9.24: TestHooks_MockIsObeyed.
//   - The clients of a Cluster's nodes have their own hooks: TestHooks_UnsafeOnesAreRefused.
//   - A command prints an argument with its String method: TestHooks_SeeNoSecrets.
//
// Sentinel:
//
//   - Options.Addr is "FailoverClient". The Dialer asks the sentinels, and wraps their errors but not
//     that of the master: TestNoOutage_SentinelsFail, TestClientMatrix.
//   - The sentinels' replies are in the text of the error: TestSentinel_PasswordIsMissing,
//     TestNoOutage_WrongSetup.
//   - ReplicaOnly shows only in the reply READONLY: TestSentinel_ClientOfReplicas.
//   - In 9.22 and older, the Dialer of a closed client opens a subscription that never ends, so
//     Close waits for the router's own dials: TestClose_WaitsForSentinelDials.
//
// Cluster:
//
//   - ForEachMaster reloads the slots, and MasterForKey does not block once they are known:
//     TestCluster_MasterHangs.
//   - For a failed master, MasterForKey returns that master, an error or a random node, but
//     ForEachMaster lists it: TestCluster_StartWithFailedMaster, TestCluster_FallbackServesFailedMaster.
//     The random node needs Redis 8, which make test-servers has.
//   - The client follows MOVED and ASK for a single command: TestCluster_SlotMigration (store).
//
// Pub/sub:
//
//   - A broken connection is replaced and its channels are subscribed again, except for one whose
//     SUBSCRIBE has failed: TestWatch_ConnectionKilled, TestWatch_SubscribeOnDeadConnection.
//   - A write that times out replaces the connection, and a read does not: TestWatch_DroppedConnection.
//   - Close waits for a dial: TestClose_WhileDialing.
package redisconn
