// Package redisconn sends commands through a user's go-redis client.
package redisconn
