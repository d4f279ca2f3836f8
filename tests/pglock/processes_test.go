//go:build unix

package pglock_test

func workIfChild() {}
