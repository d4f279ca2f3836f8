package web

import "net/http"

// CopyBack copies what the handler parsed from inner, the request it was given, to the outer request.
// The server removes the temporary files of a multipart form through its own request, and an outer
// middleware may log the matched pattern.
func CopyBack(outer, inner *http.Request) {
	if inner == outer {
		return
	}

	if outer.Form == nil {
		outer.Form = inner.Form
	}
	if outer.PostForm == nil {
		outer.PostForm = inner.PostForm
	}
	if outer.MultipartForm == nil {
		outer.MultipartForm = inner.MultipartForm
	}
	if outer.Pattern == "" {
		outer.Pattern = inner.Pattern
	}
}
