package main

import (
	"cmp"
	"context"
	"time"
)

func init() {
	extensions = append(extensions, func(p *peer) {
		p.handle("transfer", p.transfer)
		p.handle("resume", p.resume)
	})
}

func (p *peer) transfer(ctx context.Context, req request) (response, error) {
	token, err := p.lease(req.Lease).Transfer(ctx, cmp.Or(req.Keep, time.Hour))
	return response{Value: token}, err
}

func (p *peer) resume(ctx context.Context, req request) (response, error) {
	lease, err := p.locks.Resume(ctx, req.Token)
	if err != nil {
		return response{}, err
	}
	return p.register(lease), nil
}
