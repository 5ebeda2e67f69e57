from django.db import models  # type: ignore[import]


class Reader(models.Model):
    id = models.BigAutoField(primary_key=True)
    email = models.EmailField(unique=True)
