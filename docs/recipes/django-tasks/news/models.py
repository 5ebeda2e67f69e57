from django.db import models  # type: ignore[import]


class Reader(models.Model):
    email = models.EmailField(primary_key=True)
