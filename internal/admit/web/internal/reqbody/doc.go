// Package reqbody buffers request bodies, so that they can be read before the handler and again by
// it. It has the size limit, the process's budget for buffers, prefetching, discarding, the minimum
// read rate for slow clients, and the detection of bodies that an outer middleware has consumed.
//
// It does not parse a body, and knows nothing of keys or settings. Its errors are [admit.KeyError]s.
package reqbody
