# A template that renders only a comment.
