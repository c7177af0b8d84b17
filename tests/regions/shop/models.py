from django.contrib.auth.models import AbstractUser
from django.db import models


class Tenant(models.Model):
    slug = models.SlugField(unique=True)
    spent = models.IntegerField(default=0)


class User(AbstractUser):
    tenant = models.ForeignKey(Tenant, models.CASCADE, null=True)


class Product(models.Model):
    price = models.IntegerField()


class Cart(models.Model):
    user = models.OneToOneField(User, models.CASCADE)


class Order(models.Model):
    tenant = models.ForeignKey(Tenant, models.CASCADE)
    user = models.ForeignKey(User, models.CASCADE)
    total = models.IntegerField()


class Line(models.Model):
    order = models.ForeignKey(Order, models.CASCADE, related_name="lines")
    product = models.ForeignKey(Product, models.PROTECT)
