package httplock

// keyFuncs are the user's functions that read a request.
type keyFuncs struct{ key KeyFunc }

func (x *exchange) Key() (string, error) { return x.key(x.outer) }
